# This image runs Locust on an existing cluster. The programs of loadtests/ come with the pod (manifests/existing/load.yaml).
FROM cascade-lab/python:3.11 AS built
LABEL cascade-lab.stage=yes

# host-ca.crt is there when the host has certificates of its own that pip must trust; this stage, and with it the file, is not kept.
COPY requirements.txt host-ca.cr[t] /build/
RUN cd /build \
 && if [ -f host-ca.crt ]; then export PIP_CERT=/build/host-ca.crt; fi \
 && python3 -m pip install --no-cache-dir --no-deps --require-hashes --only-binary=:all: --root-user-action=ignore \
      --target /opt/packages --requirement requirements.txt

FROM cascade-lab/python:3.11
COPY --from=built /opt/packages /opt/packages
ENV PYTHONPATH=/opt/packages PYTHONDONTWRITEBYTECODE=1
