# Translates a pod of kubernetes.yaml into the arguments of `docker run`, one on each line. A volume with content
# is a folder in /srv/volumes, and the variables from the secret are in /srv/variables.

def bytes: sub("i$"; "");

. as $pod
| .containers[0]
| "--user=\($pod.securityContext | "\(.runAsUser):\(.runAsGroup)")",
  "--restart=\({ Always: "always", OnFailure: "on-failure", Never: "no" }[$pod.restartPolicy // "Always"])",
  "--stop-timeout=\($pod.terminationGracePeriodSeconds // 30)",
  (.resources.limits.memory | bytes | "--memory=\(.)", "--memory-swap=\(.)"),
  (.securityContext
    | "--read-only=\(.readOnlyRootFilesystem)",
      "--security-opt=no-new-privileges=\(.allowPrivilegeEscalation == false)",
      "--cap-drop=\(.capabilities.drop[])"),
  "--env-file=/srv/variables",
  (.env[] | select(.value) | "--env=\(.name)=\(.value)"),
  (.volumeMounts[] as $mount
    | $pod.volumes[]
    | select(.name == $mount.name)
    | if .emptyDir
      then "--tmpfs=\($mount.mountPath):size=\(.emptyDir.sizeLimit | bytes)"
      else "--volume=/srv/volumes/\(.name):\($mount.mountPath):ro"
      end),
  "--entrypoint=\(.command[0] // empty)",
  "consign:check",
  (.command[1:] + .args)[]
