# This makes the DaemonSet kubelet-report, which changes nothing on a node. It logs where kubelet
# and runtime run, with their CPU weights and use, so that `lab margin` gets an exact margin. It has
# no root and no capabilities. To read it in full, run: kubectl kustomize manifests/margin
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - kubelet-weight.yaml
labels:
  - pairs: {app.kubernetes.io/name: kubelet-report}
    includeSelectors: true
patches:
  - target: {kind: DaemonSet}
    patch: |
      - {op: replace, path: /metadata/name, value: kubelet-report}
      - op: replace
        path: /spec/template/spec/containers/0/env/0
        value: {name: MODE, value: report}
      - op: replace
        path: /spec/template/spec/containers/0/securityContext
        value:
          runAsNonRoot: true
          runAsUser: 65534
          runAsGroup: 65534
          allowPrivilegeEscalation: false
          capabilities: {drop: [ALL]}
          readOnlyRootFilesystem: true
          seccompProfile: {type: RuntimeDefault}
      - op: replace
        path: /spec/template/spec/containers/0/volumeMounts
        value: [{name: cgroups, mountPath: /host/cgroup, readOnly: true}]
      - {op: remove, path: /spec/template/spec/volumes/1}
      # A pod that only reports must not preempt others, so it requests no CPU and has no priority.
      - {op: remove, path: /spec/template/spec/priorityClassName}
      - {op: replace, path: /spec/template/spec/containers/0/resources/requests/cpu, value: "0"}
