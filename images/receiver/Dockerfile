# This image has Python and cramjam. The receiver's code comes with its pod (lab/deployments/destinations/http_servers/pod.py).
FROM cascade-lab/python:3.11 AS built
LABEL cascade-lab.stage=yes

# host-ca.crt exists if the host has certificates that pip must trust. The final image contains neither this stage nor the file.
COPY requirements.txt host-ca.cr[t] /build/
RUN cd /build \
 && if [ -f host-ca.crt ]; then export PIP_CERT=/build/host-ca.crt; fi \
 && python3 -m pip install --no-cache-dir --no-deps --require-hashes --only-binary=:all: --root-user-action=ignore \
      --target /opt/packages --requirement requirements.txt

FROM cascade-lab/python:3.11
COPY --from=built /opt/packages /opt/packages
ENV PYTHONPATH=/opt/packages PYTHONDONTWRITEBYTECODE=1
