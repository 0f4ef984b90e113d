apiVersion: v1
kind: ConfigMap
metadata:
  name: balancer-config
  namespace: lab
  labels:
    app.kubernetes.io/name: balancer
    app.kubernetes.io/part-of: cascade-lab
data:
  consul-template.hcl: |
    log_level = "warn"
    consul {
      address = "consul:8500"
      retry {
        # The default of 1 min is scaled down like the cluster's timers. After the default 12 attempts, the program exits and restarts.
        max_backoff = "5s"
      }
    }
    # The usual quiescence of 5 s and 10 s is scaled down too. Without it, each health change of a pod would cause a reload.
    wait {
      min = "1s"
      max = "3s"
    }
    # One generator serves two HAProxy instances. With only one, the canary deploys would cause a reload every two seconds, and no
    # health check of the app's backends would last long enough to fail.
    template {
      source      = "/etc/cascade-lab/users.cfg.ctmpl"
      destination = "/run/balancer/users.cfg"
      command     = "sh /etc/cascade-lab/reload.sh users"
    }
    template {
      source      = "/etc/cascade-lab/canaries.cfg.ctmpl"
      destination = "/run/balancer/canaries.cfg"
      command     = "sh /etc/cascade-lab/reload.sh canaries"
    }
  run.sh: |
    # Start one HAProxy once it has a configuration. The pid that an earlier container left may now belong to another process.
    cd /run/balancer
    rm -f "$1.pid"
    until [ -s "$1.renders" ]; do sleep 0.2; done
    exec haproxy -W -db -p "/run/balancer/$1.pid" -f "/run/balancer/$1.cfg"
  reload.sh: |
    # Count the rendering, then signal HAProxy's master to reload. While the master loads a configuration, it has no handler for the
    # signal and the kernel drops it, so the last change might never be loaded. This script therefore waits until the master
    # catches the signal (bit 11 of its mask). It waits at most 20 s, because consul-template allows 30 s; a master that is down
    # reads the file when it starts. The script never fails, because consul-template would then exit.
    cd /run/balancer
    echo $(( $(cat "$1.renders" 2>/dev/null || echo 0) + 1 )) > "$1.new" && mv "$1.new" "$1.renders"
    looks=0
    until grep -qs '^SigCgt:.*[89a-f]..$' "/proc/$(cat "$1.pid" 2>/dev/null)/status"; do
      looks=$((looks + 1))
      [ "$looks" -lt 200 ] || exit 0
      sleep 0.1
    done
    kill -USR2 "$(cat "$1.pid")" || :
  users.cfg.ctmpl: |
    global
        nbthread 1
        maxconn 2000
        # Workers of earlier configurations end with their connections, and no later than this; at most three are kept.
        hard-stop-after 15s
        mworker-max-reloads 3
    defaults
        mode http
        timeout connect 2s
        # This is longer than the load generator's timeout (10 s).
        timeout client 15s
        timeout server 15s
        timeout check 4s
        option redispatch

    frontend users
        bind :8080
        use_backend canary if { path_beg /canary/ }
        default_backend app

    # The lab's probes read here how often the configuration was rendered, and which rendering is loaded.
    frontend lab
        bind :8404
        http-request return status 200 content-type text/plain file /run/balancer/users.renders if { path /renders }
        stats enable
        stats uri /stats
        stats scope app

    backend app
        option httpchk GET /healthz
        default-server check inter 5s fall 2 rise 1
    {{- range service "app" }}
        server {{ .Node }}:{{ .ID }} {{ .Address }}:{{ .Port }}
    {{- end }}

    backend canary
        server farm 127.0.0.1:8081
  canaries.cfg.ctmpl: |
    global
        nbthread 1
        maxconn 200
        hard-stop-after 5s
        mworker-max-reloads 3
    defaults
        mode http
        timeout connect 2s
        timeout client 15s
        timeout server 15s

    frontend canaries
        bind 127.0.0.1:8081
        default_backend canaries

    # Each canary has its own path, so that an answer cannot come from a leftover of an earlier deploy.
    backend canaries
        http-request return status 404 unless { path /canary/-{{ range service "workload-0-canary" }} /canary/{{ .ID }}{{ end }} }
    {{- range service "workload-0-canary" }}
        use-server {{ .Node }}:{{ .ID }} if { path /canary/{{ .ID }} }
        server {{ .Node }}:{{ .ID }} {{ .Address }}:{{ .Port }}
    {{- end }}
