//go:build long

package kubernetes

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/test/docs"
)

const (
	limit = 12 * time.Minute // takes three minutes on an idle machine
	root  = "../.."
	queue = "orders"
)

// The test runs the deployment guide's commands in order. Client traffic starts as soon as the cluster exists.
func TestDeploymentGuideCommands(t *testing.T) {
	cluster(t)
	ctx, cancel := context.WithTimeout(t.Context(), limit)
	defer cancel()
	blocks := shown(t, "operate/deploying.md")
	if len(blocks) != 7 {
		t.Fatalf("the document has %d blocks for this test, want 7", len(blocks))
	}
	image, install, secret, kustomization, plain, newer, fewer := blocks[0], blocks[1], blocks[2], blocks[3], blocks[4], blocks[5], blocks[6]
	t.Cleanup(func() {
		if t.Failed() {
			explain(t)
		}
	})

	run(ctx, t, root, image)
	run(ctx, t, root, install)
	run(ctx, t, root, `
		kubectl exec warren-0 -- warrenctl add_user guest guest
		kubectl exec warren-0 -- warrenctl set_permissions guest '.*' '.*' '.*'
		kubectl exec warren-0 -- warrenctl declare_queue `+queue)
	clients := workAt(ctx, t, host+":5672")

	withoutHelm(ctx, t, kustomization, plain)
	clients.goOn(ctx, t, "a second cluster, without Helm")

	run(ctx, t, root, `
		helm upgrade warren deploy/helm/warren --reset-then-reuse-values --set replicas=5
		kubectl rollout status statefulset/warren --timeout 3m`)
	clients.goOn(ctx, t, "five nodes")
	run(ctx, t, root, fewer)
	clients.goOn(ctx, t, "four nodes")
	// A previously removed node rejoins with the same name and a new volume. It is then removed again.
	run(ctx, t, root, `
		kubectl delete pvc data-warren-4
		helm upgrade warren deploy/helm/warren --reset-then-reuse-values --set replicas=5
		kubectl rollout status statefulset/warren --timeout 3m
		kubectl exec warren-4 -- warrenctl await_online_nodes 5`)
	clients.goOn(ctx, t, "five nodes again")
	run(ctx, t, root, fewer)
	run(ctx, t, root, strings.NewReplacer("replicas=4", "replicas=3", "warren-4", "warren-3", "warren-3", "warren-2").Replace(fewer))
	clients.goOn(ctx, t, "three nodes")
	withOptions(ctx, t, install)

	run(ctx, t, root, strings.ReplaceAll(image, "0.6.0", "0.7.0"))
	run(ctx, t, root, newer+`
		kubectl rollout status statefulset/warren --timeout 5m
		kubectl get pods --selector app.kubernetes.io/name=warren --output jsonpath='{.items[*].spec.containers[0].image}' | grep -oF :0.7.0 | wc -l | grep 3`)
	clients.goOn(ctx, t, "a newer version")
	certificate := certified(ctx, t, secret)
	// Rolling restart, with resource requests that fit three 2-core machines.
	run(ctx, t, root, `
		helm upgrade warren deploy/helm/warren --reset-then-reuse-values --values deploy/helm/warren/values-production.yaml --set tls.existingSecret=warren-tls \
			--set resources.requests.cpu=500m --set persistence.size=10Gi \
			--set metrics.serviceMonitor.enabled=false --set metrics.rules.enabled=false
		kubectl rollout status statefulset/warren --timeout 5m`)
	clients.goOn(ctx, t, "an upgrade to the production values, and TLS")
	run(ctx, t, root, `
		bin/linux/warren check_delivery --cacert `+certificate+` amqps://guest:guest@`+host+`
		curl --fail --silent --show-error --output /dev/null --cacert `+certificate+` https://`+host+`:15671`)
	handedOver(ctx, t)

	run(ctx, t, root, `
		kubectl delete pod warren-1 --grace-period 0 --force
		kubectl wait --for=create pod/warren-1 --timeout 1m
		kubectl wait --for=condition=Ready pod/warren-1 --timeout 3m`)
	clients.goOn(ctx, t, "a killed pod")
	clients.end(ctx, t)

	t.Run("network policies", func(t *testing.T) { policies(ctx, t) })
}

// shown returns the code blocks of a document that this package must run, as marked by a <!-- shown by: ... --> comment.
func shown(t *testing.T, document string) []string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(root, "docs", document))
	if err != nil {
		t.Fatal(err)
	}
	var texts []string
	for _, b := range docs.Blocks(string(text)) {
		if b.ShownBy == "test/kubernetes" {
			texts = append(texts, b.Text)
		}
	}
	return texts
}

// run runs commands in one shell and stops at the first failure.
func run(ctx context.Context, t *testing.T, folder, commands string, env ...string) {
	t.Helper()
	begin := time.Now()
	sh := exec.CommandContext(ctx, "bash", "-euxo", "pipefail", "-c", commands)
	sh.Dir, sh.Env = folder, append(os.Environ(), env...)
	sh.Env = append(sh.Env, "PGO=off") // compiling an image with the profile would take minutes
	out, err := sh.CombinedOutput()
	t.Logf("%.1f s:\n%s", time.Since(begin).Seconds(), out)
	if err != nil {
		t.Fatal(err)
	}
}

// withoutHelm deploys the plain manifests in a separate namespace and evicts one pod, as `kubectl drain` would. A
// second eviction must be refused until the first pod is back.
func withoutHelm(ctx context.Context, t *testing.T, kustomization, commands string) {
	t.Helper()
	folder := t.TempDir()
	if err := os.CopyFS(filepath.Join(folder, "deploy"), os.DirFS(filepath.Join(root, "deploy"))); err != nil {
		t.Fatal(err)
	}
	mine := filepath.Join(folder, "deploy", "mine")
	if err := os.Mkdir(mine, 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(mine, "kustomization.yaml"), []byte(kustomization), 0o644); err != nil {
		t.Fatal(err)
	}
	config, err := os.ReadFile(os.Getenv("KUBECONFIG"))
	if err != nil {
		t.Fatal(err)
	}
	own := filepath.Join(folder, "kubeconfig")
	if err := os.WriteFile(own, config, 0o600); err != nil {
		t.Fatal(err)
	}
	run(ctx, t, folder, `
		kubectl create namespace plain
		kubectl config set-context --current --namespace plain
		`+commands+`
		kubectl rollout status statefulset/warren --timeout 3m
		kubectl exec warren-0 -- warrenctl await_online_nodes 3
		kubectl wait --for=jsonpath='{.status.disruptionsAllowed}'=1 poddisruptionbudget/warren --timeout 1m
		evict() {
			echo '{"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": "'"$1"'"}}' |
				kubectl create --raw "/api/v1/namespaces/plain/pods/$1/eviction" -f -
		}
		evict warren-0
		if refused=$(evict warren-1 2>&1); then exit 1; fi
		grep TooManyRequests <<<"$refused"
		kubectl wait --for=delete pod/warren-0 --timeout 2m`, "KUBECONFIG="+own)
}

// withOptions installs the chart with rarely changed options: a log volume, a different user and a Service per node. It
// then uninstalls and reinstalls the chart, keeping the volumes and Secrets.
func withOptions(ctx context.Context, t *testing.T, install string) {
	t.Helper()
	install, _, _ = strings.Cut(install, "\n")
	again := install + ` --namespace other --set replicas=1 --set cluster.expect=1 --set resources.requests.cpu=100m \
			--set persistence.log.size=1Gi --set user=10001 --set service.perNode.enabled=true`
	run(ctx, t, root, again+` --create-namespace
		kubectl config set-context other --cluster here --user admin --namespace other
		k() { kubectl --context other "$@"; }
		k rollout status statefulset/warren --timeout 3m
		volume=$(k get pvc log-warren-0 --output jsonpath='{.spec.volumeName}')
		segments=("$(k get pv "$volume" --output jsonpath='{.spec.local.path}')"/*.seg)
		test "$(stat --format %u "${segments[0]}")" = 10001
		password=$(k get secret warren-auth --output go-template='{{.data.password | base64decode}}')
		try() { # a ready pod must serve at once, but kube-proxy routes a new Service some time later
			bin/linux/warren check_delivery "amqp://admin:$password@$(k get pod warren-0 --output jsonpath='{.status.podIP}')"
			service=warren-0.other.svc.cluster.local
			timeout 2m bash -c "until timeout 2 bash -c ': >/dev/tcp/$service/5672'; do sleep 1; done"
			bin/linux/warren check_delivery "amqp://admin:$password@$service"
		}
		try
		helm uninstall warren --namespace other
		k wait --for=delete pod/warren-0 --timeout 2m
		`+again+`
		k rollout status statefulset/warren --timeout 3m
		try # with the password of before
		helm uninstall warren --namespace other`)
}

// certified creates a certificate and installs it with the guide's commands. It returns the certificate's path.
func certified(ctx context.Context, t *testing.T, commands string) string {
	t.Helper()
	folder := t.TempDir()
	run(ctx, t, folder, `
		openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -subj /CN=warren -addext subjectAltName=DNS:`+host+` -keyout tls.key -out tls.crt
		`+commands)
	return filepath.Join(folder, "tls.crt")
}

// handedOver checks that the preStop hook succeeded on every stopped node, by looking for the Kubernetes events of failed hooks.
func handedOver(ctx context.Context, t *testing.T) {
	t.Helper()
	run(ctx, t, root, `
		for node in {0..4}; do
			kubectl get events --field-selector reason=Killing,involvedObject.name=warren-$node --output name | grep .
		done
		test -z "$(kubectl get events --field-selector reason=FailedPreStopHook --output name)"`)
}

// explain logs diagnostics after a failure: pod placement, events and recent node logs.
func explain(t *testing.T) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	out, err := exec.CommandContext(ctx, "bash", "-c", `
		kubectl get pods --all-namespaces --output wide
		kubectl get events --all-namespaces --sort-by .lastTimestamp | tail -n 40
		for namespace in default plain other; do
			kubectl logs --namespace $namespace --selector app.kubernetes.io/name=warren --prefix --tail 20
		done
		tail -n 5 "$CLUSTER"/*.log`).CombinedOutput()
	t.Logf("%s\n%v", out, err)
}
