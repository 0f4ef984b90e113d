# This image replaces vault:1.1.2 where that cannot be pulled. It has the same static program on PATH.
FROM cascade-lab/debian:bookworm
COPY vault /bin/vault
EXPOSE 8200
ENTRYPOINT ["/bin/vault"]
CMD ["server", "-dev"]
