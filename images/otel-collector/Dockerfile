# This image is built where the makers' image cannot be pulled. The program has the same path, but only the components in main.go.
FROM scratch
COPY otelcol-contrib /otelcol-contrib
ENTRYPOINT ["/otelcol-contrib"]
