# This image is built where the makers' image cannot be pulled. The program has the same paths, but only the components in main.go.
FROM cascade-lab/debian:bookworm AS links
LABEL cascade-lab.stage=links
RUN mkdir /links && ln -s otelcol-contrib /links/otelcol-k8s

FROM scratch
COPY --from=links /links /
COPY otelcol-contrib /otelcol-contrib
ENTRYPOINT ["/otelcol-contrib"]
CMD ["--config", "/etc/otelcol-contrib/config.yaml"]
