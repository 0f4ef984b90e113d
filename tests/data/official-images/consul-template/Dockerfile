FROM cascade-lab/consul:1.2.2 AS busybox
FROM cascade-lab/consul-template:0.41.1 AS program
FROM scratch
COPY --from=busybox /bin/busybox /bin/busybox
COPY --from=program /bin/consul-template /bin/consul-template
RUN ["/bin/busybox", "--install", "-s", "/bin"]
RUN mkdir -p /tmp /etc && printf '%s\n' root:x:0:0::/:/bin/sh consul-template:x:100:1000::/:/bin/sh >/etc/passwd
