#!/usr/bin/env bash
# Starts three kind clusters of three owners, joins them into a federation, and installs a Redis that Hanse does not protect yet.
# docs/getting-started/kind.md goes on from there. Only clusters.sh calls kind and Docker.
set -euo pipefail
cd "$(dirname "$0")/../.."

for program in kubectl helm kubectl-hanse; do
  command -v "$program" >/dev/null || { echo "$program is not on the PATH: docs/getting-started/kind.md says how to install it" >&2; exit 1; }
done

# install_hanse MEMBER OWNER HELM_FLAGS...: the other members reach this member at the NodePorts of its only node.
install_hanse() {
  local member=$1 owner=$2 address
  shift 2
  address=$(kubectl --context "kind-$member" get nodes --output 'jsonpath={.items[0].status.addresses[?(@.type=="InternalIP")].address}')
  echo "Installing Hanse in $member, the cluster of $owner"
  helm install hanse charts/hanse --kube-context "kind-$member" --namespace hanse-system --create-namespace \
    --values examples/kind/values.yaml --set "member.name=$member,member.owner=$owner" \
    --set "peer.address=$address:30443,gateway.address=$address:30445" "$@" >/dev/null
  kubectl hanse status --context "kind-$member" --wait --timeout 5m >/dev/null
}

# join MEMBER OWNER HELM_FLAGS...
join() {
  kubectl hanse invite --context kind-lubeck --owner "$2" >"$invitation" 2>"$invitation.log" || { cat "$invitation.log" >&2; exit 1; }
  install_hanse "$@" --set-file "federation.invitation=$invitation"
}

examples/kind/clusters.sh lubeck bergen riga

private=$(mktemp -d)
trap 'rm -rf "$private"' EXIT
invitation=$private/invitation
install_hanse lubeck amber --set federation.found=true
join bergen fjord --values examples/kind/consent.yaml
join riga daugava

echo "Waiting until all three members vote"
for _ in $(seq 120); do
  third_voter=$(kubectl --context kind-lubeck get federation hanse --output 'jsonpath={.status.voters[2]}' 2>/dev/null) || true
  [ -z "$third_voter" ] || break
  sleep 1
done
[ -n "$third_voter" ] || { echo "three members do not vote after two minutes: run 'kubectl hanse check --context kind-lubeck'" >&2; exit 1; }

echo "Installing the application in lubeck"
kubectl config use-context kind-lubeck
kubectl apply --filename examples/kind/notes.yaml
kubectl --namespace shop rollout status deployment/notes --timeout 5m
echo "The federation runs. Go on with step 2 of docs/getting-started/kind.md."
