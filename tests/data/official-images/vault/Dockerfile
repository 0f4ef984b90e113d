FROM cascade-lab/consul:1.2.2 AS busybox
FROM cascade-lab/vault:1.1.2 AS program
FROM scratch
COPY --from=busybox /bin/busybox /bin/busybox
COPY --from=program /bin/vault /bin/vault
RUN ["/bin/busybox", "--install", "-s", "/bin"]
RUN mkdir -p /tmp /etc /vault/file /vault/logs && echo root:x:0:0::/:/bin/sh >/etc/passwd
