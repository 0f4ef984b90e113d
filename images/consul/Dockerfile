# Every Consul version is built with this file, so that compared versions come from one toolchain.
# Like the official image, it has a static program and busybox.
FROM cascade-lab/debian:bookworm AS built
LABEL cascade-lab.stage=yes
RUN apt-get update \
 && DEBIAN_FRONTEND=noninteractive apt-get install --yes --no-install-recommends busybox-static \
 && mkdir -p /root-of-image/bin /root-of-image/tmp && cp /bin/busybox /root-of-image/bin/ \
 && for name in $(busybox --list | grep -vx busybox); do ln -s busybox /root-of-image/bin/$name; done

FROM scratch
COPY --from=built /root-of-image /
COPY consul /bin/consul
EXPOSE 8300 8301 8301/udp 8302 8302/udp 8500 8600 8600/udp
ENTRYPOINT ["/bin/consul"]
CMD ["agent", "-dev", "-client", "0.0.0.0"]
