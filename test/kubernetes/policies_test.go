//go:build long

package kubernetes

import (
	"context"
	"os/exec"
	"testing"
	"time"
)

// policies applies a NetworkPolicy that admits only labeled client pods. It then checks which ports are reachable from labeled pods, from
// other pods and from `helm test`. It retries the checks, because a policy change does not take effect immediately.
func policies(ctx context.Context, t *testing.T) {
	run(ctx, t, root, `
		flock "$CLUSTER/building" true
		command -v kube-network-policies
		helm upgrade warren deploy/helm/warren --reset-then-reuse-values --set 'networkPolicy.clients[0].podSelector.matchLabels.uses=orders'`)
	soon, cancel := context.WithTimeout(ctx, 3*time.Minute)
	defer cancel()
	for uses, want := range map[string]string{
		"orders":  "warren:5672 true\nwarren:15672 true\nwarren:15692 true\nwarren-headless:7946 false\nwarren-headless:7947 false\n",
		"nothing": "warren:5672 false\nwarren:15672 false\nwarren:15692 true\nwarren-headless:7946 false\nwarren-headless:7947 false\n",
	} {
		for {
			got := reached(soon, t, uses)
			if got == want {
				break
			}
			if soon.Err() != nil {
				t.Errorf("a pod that uses %s reaches\n%swant\n%s", uses, got, want)
				break
			}
		}
	}
	run(ctx, t, root, "helm test warren")
}

// reached lists the Warren ports that are reachable from a pod with the given label.
func reached(ctx context.Context, t *testing.T, uses string) string {
	t.Helper()
	const commands = `
		kubectl run "$0" --image registry.example.org/pod --labels "uses=$0" --restart Never -- \
			warren:5672 warren:15672 warren:15692 warren-headless:7946 warren-headless:7947 >&2
		kubectl wait --for jsonpath='{.status.phase}'=Succeeded "pod/$0" --timeout 1m >&2
		kubectl logs "$0"
		kubectl delete pod "$0" >&2`
	out, err := exec.CommandContext(ctx, "bash", "-euo", "pipefail", "-c", commands, uses).Output()
	if err != nil && ctx.Err() == nil {
		t.Fatalf("%v: %s", err, out)
	}
	return string(out)
}
