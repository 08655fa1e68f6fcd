//go:build long

package kubernetes

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"text/template"
	"time"
)

// statefulSet is one instance of operator.yaml, in a namespace of its own. The exported fields are the template's parameters.
type statefulSet struct {
	Image    string
	Replicas int
	TLSOnly  bool

	namespace, dir string
}

// newStatefulSet creates the namespace. Its pods are killed when the test ends.
func newStatefulSet(ctx context.Context, t *testing.T, namespace string) *statefulSet {
	s := &statefulSet{Image: shellImage, namespace: namespace, dir: t.TempDir()}
	s.run(ctx, t, "kubectl create namespace "+namespace)
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		defer cancel()
		if t.Failed() {
			explain(t)
			s.run(ctx, t, "kubectl logs --selector app=mq --prefix --tail 30 || true")
		}
		s.run(ctx, t, `
			kubectl delete statefulset --all --cascade=orphan
			kubectl delete pods --all --grace-period 0 --force`)
	})
	return s
}

// run runs commands in which kubectl uses the namespace.
func (s *statefulSet) run(ctx context.Context, t *testing.T, commands string) {
	t.Helper()
	run(ctx, t, s.dir, `kubectl() { command kubectl --namespace `+s.namespace+` "$@"; }`+"\n"+commands)
}

// address is the AMQP address of the clients' Service.
func (s *statefulSet) address() string { return "mq." + s.namespace + ".svc.cluster.local:5672" }

// scale applies the objects with the given number of pods, and waits for the pods. As with the operator, running pods are not restarted.
func (s *statefulSet) scale(ctx context.Context, t *testing.T, replicas int) {
	t.Helper()
	s.Replicas = replicas
	objects := template.Must(template.New("operator.yaml").Funcs(template.FuncMap{"split": strings.Fields}).ParseFiles("operator.yaml"))
	var text strings.Builder
	if err := objects.Execute(&text, s); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(s.dir, "objects.yaml"), []byte(text.String()), 0o644); err != nil {
		t.Fatal(err)
	}
	s.run(ctx, t, "kubectl apply --filename objects.yaml")
	s.awaitPods(ctx, t)
}

// awaitPods waits until all pods are ready and are in one cluster.
func (s *statefulSet) awaitPods(ctx context.Context, t *testing.T) {
	t.Helper()
	s.run(ctx, t, fmt.Sprintf(`
		for pod in mq-server-{0..%d}; do
			kubectl wait --for=create pod/$pod --timeout 1m
			kubectl wait --for=condition=Ready pod/$pod --timeout 5m
			kubectl exec $pod --container rabbitmq -- rabbitmqctl await_online_nodes %d
		done`, s.Replicas-1, s.Replicas))
}

// clusterID returns the cluster ID, which must be the same on all pods.
func (s *statefulSet) clusterID(ctx context.Context, t *testing.T) (id string) {
	t.Helper()
	for i := range s.Replicas {
		out, err := exec.CommandContext(ctx, "kubectl", "--namespace", s.namespace, "exec", fmt.Sprint("mq-server-", i), "--",
			"sh", "-c", "rabbitmqctl -s list_global_parameters | grep internal_cluster_id").Output()
		if err != nil || len(out) == 0 || (i > 0 && string(out) != id) {
			t.Fatalf("cluster ID of pod %d: %q, %v; the pods before it have %q", i, out, err, id)
		}
		id = string(out)
	}
	return id
}

func (s *statefulSet) requireClusterID(ctx context.Context, t *testing.T, want string) {
	t.Helper()
	if got := s.clusterID(ctx, t); got != want {
		t.Fatalf("the cluster ID changed from %q to %q", want, got)
	}
}

// addGuest creates the user that the test's clients log in as.
func (s *statefulSet) addGuest(ctx context.Context, t *testing.T) {
	t.Helper()
	s.run(ctx, t, `
		kubectl exec mq-server-0 -- rabbitmqctl add_user guest guest
		kubectl exec mq-server-0 -- rabbitmqctl set_permissions guest '.*' '.*' '.*'`)
}

// execCalls runs every command that the operator runs in a pod, including both older forms of the startup probe.
func (s *statefulSet) execCalls(ctx context.Context, t *testing.T) {
	t.Helper()
	s.run(ctx, t, `
		pod() { kubectl exec mq-server-0 --container rabbitmq -- "$@"; }
		reached="rabbitmqctl eval 'rabbit_nodes:reached_target_cluster_size().'"
		pod /bin/bash -c "[[ \"\$($reached)\" == true ]]"
		pod /bin/bash -c "$reached | grep -q '^true$'"
		pod bash -c 'rabbitmqctl enable_feature_flag all'
		pod sh -c 'rabbitmq-plugins set rabbitmq_peer_discovery_k8s rabbitmq_prometheus rabbitmq_management rabbitmq_web_amqp rabbitmq_top'
		pod sh -c 'rabbitmq-queues rebalance all'
		pod sh -c 'cat /etc/pod-info/skipPreStopChecks'`)
}

// watchMajority fails the test if fewer than two of the three nodes are in service and have caught up, at any time before stop is called.
// The probes of one round are not simultaneous, so it takes two rounds in a row to fail.
func (s *statefulSet) watchMajority(ctx context.Context, t *testing.T) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var watching sync.WaitGroup
	watching.Go(func() {
		tick := time.NewTicker(250 * time.Millisecond)
		defer tick.Stop()
		for misses := 0; ; <-tick.C {
			ready := s.readyNodes(ctx)
			switch {
			case ctx.Err() != nil:
				return
			case ready >= 2:
				misses = 0
			case misses > 0:
				t.Errorf("at %s, only %d nodes were in service and had caught up", time.Now().Format(time.TimeOnly), ready)
				return
			default:
				misses++
			}
		}
	})
	stop = func() {
		cancel()
		watching.Wait()
	}
	t.Cleanup(stop)
	return stop
}

// readyNodes counts the nodes that pass Warren's own readiness probe, which the operator does not use.
func (s *statefulSet) readyNodes(ctx context.Context) (ready int) {
	client := http.Client{Timeout: 5 * time.Second, Transport: &http.Transport{DisableKeepAlives: true}}
	for i := 0; i < 3 && ready < 2 && ctx.Err() == nil; i++ {
		response, err := client.Get(fmt.Sprintf("http://mq-server-%d.mq-nodes.%s.svc.cluster.local:15692/healthz/ready", i, s.namespace))
		if err != nil { // the pod is down
			continue
		}
		response.Body.Close()
		if response.StatusCode == http.StatusOK {
			ready++
		}
	}
	return ready
}
