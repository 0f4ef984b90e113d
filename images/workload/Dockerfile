# This image has the three programs of a workload pod: app.py, logger.py, metrics.py.
FROM cascade-lab/python:3.11 AS built
LABEL cascade-lab.stage=yes

# host-ca.crt exists if pip must trust certificates of the host. The file is discarded with this stage.
COPY requirements.txt host-ca.cr[t] /build/
# A separate folder works with both base images, and `python3 -S` need not search for site-packages.
RUN cd /build \
 && if [ -f host-ca.crt ]; then export PIP_CERT=/build/host-ca.crt; fi \
 && python3 -m pip install --no-cache-dir --no-deps --require-hashes --only-binary=:all: --root-user-action=ignore \
      --target /opt/workload/packages --requirement requirements.txt

COPY *.py /opt/workload/
# The image keeps only Python and a shell, with precompiled unchecked bytecode, because 60 pods start on two cores.
RUN python3 -I /opt/workload/gather.py /root-of-image \
 && rm /opt/workload/gather.py && mkdir -p /root-of-image/opt && cp -a /opt/workload /root-of-image/opt/ \
 && cd /root-of-image && python3 -m compileall -q -j 0 --invalidation-mode unchecked-hash -f -s /root-of-image -p / .

FROM scratch
COPY --from=built /root-of-image /
# One malloc arena is enough for two threads, and saves memory with 100 pods.
ENV PATH=/usr/local/bin:/usr/bin:/bin LANG=C.UTF-8 PYTHONPATH=/opt/workload/packages PYTHONDONTWRITEBYTECODE=1 MALLOC_ARENA_MAX=1
WORKDIR /opt/workload
CMD ["python3", "-S", "app.py"]
