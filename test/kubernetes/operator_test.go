//go:build long

package kubernetes

import (
	"context"
	"flag"
	"fmt"
	"strings"
	"testing"
	"time"
)

var backlogBytes = flag.Int("backlog", 1_000_000_000, "bytes of messages that wait in a queue during the rolling restart")

const (
	operatorLimit = 15 * time.Minute // for each subtest
	shellImage    = "registry.example.org/warren:shell"
)

// RabbitMQ's cluster operator is not available as a package, so operator.yaml and these tests do what it does.
func TestClusterOperatorRequirements(t *testing.T) {
	cluster(t)
	run(t.Context(), t, root, "make image-shell SHELL_IMAGE="+shellImage+"\ndocker push "+shellImage)
	for _, c := range []struct {
		name string
		test func(context.Context, *testing.T, *statefulSet)
	}{
		{"restart", allPodsAreKilled}, {"roll", podsRollUnderLoad}, {"scale", clusterScales}, {"tls", onlyTLSIsServed}, {"foreign", rabbitmqDataIsRefused},
		{"restore", volumesAreRestored},
	} {
		t.Run(c.name, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), operatorLimit)
			defer cancel()
			c.test(ctx, t, newStatefulSet(ctx, t, c.name))
		})
	}
}

func allPodsAreKilled(ctx context.Context, t *testing.T, s *statefulSet) {
	s.scale(ctx, t, 3)
	id := s.clusterID(ctx, t)
	s.execCalls(ctx, t)
	s.run(ctx, t, "kubectl exec mq-server-0 -- rabbitmq-diagnostics check_port_listener 15678")
	s.addGuest(ctx, t)
	kept := backlog{queue: "kept", count: 10_000, size: 128}
	kept.publish(ctx, t, s.address())
	s.run(ctx, t, "kubectl delete pods --all --grace-period 0 --force")
	s.awaitPods(ctx, t)
	s.requireClusterID(ctx, t, id)
	kept.consume(ctx, t, s.address())
}

// The operator's readiness probe passes while a node catches up, so only the preStop hook keeps the next node from stopping too early.
func podsRollUnderLoad(ctx context.Context, t *testing.T, s *statefulSet) {
	s.scale(ctx, t, 3)
	s.addGuest(ctx, t)
	s.run(ctx, t, "kubectl exec mq-server-0 -- warrenctl declare_queue "+queue)
	traffic := workAt(ctx, t, s.address())
	stopWatching := s.watchMajority(ctx, t)

	// A cordon keeps the first pod away, so that it has the whole backlog to catch up on.
	t.Cleanup(func() { s.run(context.Background(), t, "kubectl uncordon m1 m2 m3") })
	s.run(ctx, t, `
		kubectl cordon m1 m2 m3
		kubectl delete pod mq-server-2 --timeout 2m`)
	const size = 100_000
	waiting := backlog{queue: "backlog", count: max(1, *backlogBytes/size), size: size}
	waiting.publish(ctx, t, s.address())
	s.run(ctx, t, `
		kubectl delete pod mq-server-1 --wait=false
		if kubectl wait --for=delete pod/mq-server-1 --timeout 10s; then exit 1; fi
		old=$(kubectl get pod mq-server-1 --output jsonpath='{.metadata.uid}')
		kubectl uncordon m1 m2 m3
		while kubectl get pods --output jsonpath='{.items[*].metadata.uid}' | grep "$old" >/dev/null; do sleep 1; done 2>/dev/null`)
	s.awaitPods(ctx, t)
	traffic.goOn(ctx, t, "a stop during another node's catch-up")

	s.run(ctx, t, `
		kubectl rollout restart statefulset/mq-server
		kubectl rollout status statefulset/mq-server --timeout 10m
		test -z "$(kubectl get events --field-selector reason=FailedPreStopHook --output name)"`)
	traffic.goOn(ctx, t, "a rolling restart")
	stopWatching()
	traffic.end(ctx, t)
	waiting.consume(ctx, t, s.address())
}

func clusterScales(ctx context.Context, t *testing.T, s *statefulSet) {
	s.scale(ctx, t, 1)
	id := s.clusterID(ctx, t)
	s.addGuest(ctx, t)
	kept := backlog{queue: "kept", count: 100, size: 128}
	kept.publish(ctx, t, s.address())
	for _, replicas := range []int{3, 5} {
		s.scale(ctx, t, replicas)
		s.requireClusterID(ctx, t, id)
	}

	// The operator does not disable the hook when it scales to zero. Here one pod is gone before the other hooks start, as can happen
	// with a slow kubelet, so the hooks have to wait for a peer that never returns.
	s.run(ctx, t, `
		kubectl scale statefulset/mq-server --replicas 4
		kubectl wait --for=delete pod/mq-server-4 --timeout 2m
		kubectl scale statefulset/mq-server --replicas 0
		kubectl wait --for=delete pods --selector app=mq --timeout 2m`)
	s.scale(ctx, t, 5)
	s.requireClusterID(ctx, t, id)
	kept.consume(ctx, t, s.address())

	// Before a deletion, the operator labels the pods, and waits up to 3 s for the first pod to see the label.
	s.run(ctx, t, `
		kubectl label pods --all skipPreStopChecks=true
		for _ in {1..15}; do
			seen=$(kubectl exec mq-server-0 -- sh -c 'cat /etc/pod-info/skipPreStopChecks')
			[ "$seen" != true ] || break
			sleep 0.2
		done
		kubectl delete statefulset/mq-server --cascade=foreground --timeout 2m`)
}

func onlyTLSIsServed(ctx context.Context, t *testing.T, s *statefulSet) {
	s.TLSOnly = true
	name, _, _ := strings.Cut(s.address(), ":")
	s.run(ctx, t, `
		openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -subj /CN=mq -addext subjectAltName=DNS:`+name+` -keyout tls.key -out tls.crt
		kubectl create secret tls mq-tls --cert tls.crt --key tls.key`)
	s.scale(ctx, t, 3)
	s.execCalls(ctx, t)
	s.run(ctx, t, `
		kubectl exec mq-server-0 -- rabbitmq-diagnostics check_port_listener 15677
		for port in 5672 15672 15678; do
			if kubectl exec mq-server-0 -- rabbitmq-diagnostics check_port_listener $port; then exit 1; fi
		done
		kubectl exec mq-server-0 -- warrenctl check_delivery --cacert /etc/rabbitmq-tls/tls.crt amqps://operator:a-generated-password@`+name+`
		kubectl delete pod mq-server-2 --timeout 2m
		test -z "$(kubectl get events --field-selector reason=FailedPreStopHook --output name)"`)
}

// This follows docs/operate/snapshots.md. The cluster has no snapshot controller, so copies of the local volumes stand in for snapshots.
func volumesAreRestored(ctx context.Context, t *testing.T, s *statefulSet) {
	forEachVolume := func(commands string) {
		s.run(ctx, t, `
			kubectl scale statefulset/mq-server --replicas 0
			kubectl wait --for=delete pods --selector app=mq --timeout 2m
			for claim in persistence-mq-server-{0..2}; do
				volume=$(kubectl get pv "$(kubectl get pvc $claim --output jsonpath='{.spec.volumeName}')" --output jsonpath='{.spec.local.path}')
				`+commands+`
			done`)
		s.scale(ctx, t, 3)
	}
	s.scale(ctx, t, 3)
	id := s.clusterID(ctx, t)
	s.addGuest(ctx, t)
	before, after := backlog{queue: "before", count: 1000, size: 128}, backlog{queue: "after", count: 1000, size: 128}
	before.publish(ctx, t, s.address())
	forEachVolume(`cp -a "$volume/warren" $claim`)
	before.consume(ctx, t, s.address())
	backlog{queue: "abandoned", count: 1000, size: 256}.publish(ctx, t, s.address())

	forEachVolume(`rm -r "$volume/warren" && cp -a $claim "$volume/warren"`)
	s.requireClusterID(ctx, t, id)
	after.publish(ctx, t, s.address())
	s.run(ctx, t, "kubectl delete pods --all --grace-period 0 --force")
	s.awaitPods(ctx, t)
	before.consume(ctx, t, s.address())
	after.consume(ctx, t, s.address())
}

// This is what happens if someone changes spec.image of a running RabbitmqCluster.
func rabbitmqDataIsRefused(ctx context.Context, t *testing.T, s *statefulSet) {
	s.scale(ctx, t, 1)
	s.run(ctx, t, fmt.Sprintf(`
		volume=$(kubectl get pv "$(kubectl get pvc persistence-mq-server-0 --output jsonpath='{.spec.volumeName}')" --output jsonpath='{.spec.local.path}')
		kubectl scale statefulset/mq-server --replicas 0
		kubectl wait --for=delete pods --selector app=mq --timeout 2m
		test -f "$volume/warren/node.json"
		rm -r "$volume/warren"
		node=rabbit@mq-server-0.mq-nodes.%s
		mkdir -p "$volume/$node"/{msg_stores/vhosts,quorum/$node}
		echo messages >"$volume/$node/quorum/$node/00000001.wal"
		contents() { find "$volume" -printf '%%p %%s %%T@\n' | sort; }
		before=$(contents)
		kubectl scale statefulset/mq-server --replicas 1
		kubectl wait --for=create pod/mq-server-0 --timeout 1m
		kubectl wait --for=jsonpath='{.status.containerStatuses[0].lastState.terminated.exitCode}'=1 pod/mq-server-0 --timeout 3m
		kubectl logs mq-server-0 | grep "RabbitMQ's data.*warrenctl migrate"
		test "$(contents)" = "$before"`, s.namespace))
}
