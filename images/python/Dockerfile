# This image replaces python:3.11-slim-bookworm where that cannot be pulled. It has Debian's Python 3.11 and pip on PATH.
FROM cascade-lab/debian:bookworm
RUN apt-get update \
 && DEBIAN_FRONTEND=noninteractive apt-get install --yes --no-install-recommends python3 python3-pip ca-certificates \
 && rm -rf /var/lib/apt/lists/* /var/cache/apt/* /var/log/*.log /var/log/apt \
 && rm -f /usr/lib/python3*/EXTERNALLY-MANAGED \
 && ln -s python3 /usr/bin/python \
 && rm -rf /usr/share/doc /usr/share/man
ENV LANG=C.UTF-8
CMD ["python3"]
