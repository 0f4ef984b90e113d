# These values give the official chart (vm/victoria-logs-collector) the output that it requires. All else keeps its default.
remoteWrite:
  - url: http://victoria-logs.example.com:9428
