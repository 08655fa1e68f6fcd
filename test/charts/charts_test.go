package charts

import (
	"flag"
	"fmt"
	"maps"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	apps "k8s.io/api/apps/v1"
	batch "k8s.io/api/batch/v1"
	core "k8s.io/api/core/v1"
	networking "k8s.io/api/networking/v1"
	policy "k8s.io/api/policy/v1"
	"sigs.k8s.io/yaml"
)

var update = flag.Bool("update", false, "write the plain manifests, and the chart's copies")

const (
	plain       = "../../deploy/kubernetes/warren.yaml"
	plainValues = "../../deploy/kubernetes/values.yaml"
)

// types lists the built-in Kubernetes kinds that the chart renders.
var types = map[string]func() any{
	"ConfigMap": func() any { return &core.ConfigMap{} }, "NetworkPolicy": func() any { return &networking.NetworkPolicy{} },
	"Pod": func() any { return &core.Pod{} }, "PodDisruptionBudget": func() any { return &policy.PodDisruptionBudget{} },
	"Secret": func() any { return &core.Secret{} }, "Service": func() any { return &core.Service{} },
	"StatefulSet": func() any { return &apps.StatefulSet{} }, "Job": func() any { return &batch.Job{} },
}

const prometheusOperator = "github.com/prometheus-operator/prometheus-operator@v0.96.0"

// extensions maps each custom resource kind to the module and file that define it.
var extensions = map[string]struct{ module, file string }{
	"Certificate":    {"github.com/cert-manager/cert-manager@v1.22.0", "deploy/crds/cert-manager.io_certificates.yaml"},
	"PrometheusRule": {prometheusOperator, "example/prometheus-operator-crd/monitoring.coreos.com_prometheusrules.yaml"},
	"ServiceMonitor": {prometheusOperator, "example/prometheus-operator-crd/monitoring.coreos.com_servicemonitors.yaml"},
}

func TestChartRendersValidKubernetesObjects(t *testing.T) {
	production := read(t, chartFolder+"/values-production.yaml")
	for _, c := range []struct {
		name, values string
		kinds        string // sorted
	}{
		{"defaults", "", "ConfigMap NetworkPolicy Pod PodDisruptionBudget Secret Secret Service Service StatefulSet"},
		{"production", production, "ConfigMap ConfigMap NetworkPolicy Pod PodDisruptionBudget PrometheusRule Secret Secret Service Service ServiceMonitor StatefulSet"},
		{"certificates of cert-manager", "tls: {certManager: {enabled: true, issuerRef: {name: ours}, dnsNames: [mq.example.org]}}",
			"Certificate ConfigMap NetworkPolicy Pod PodDisruptionBudget Secret Secret Service Service StatefulSet"},
		{"everything that may be given", everything, "ConfigMap NetworkPolicy Pod PodDisruptionBudget Service Service Service Service Service Service Service StatefulSet"},
	} {
		t.Run(c.name, func(t *testing.T) {
			var kinds []string
			for _, object := range rendered(t, c.values) {
				kinds = append(kinds, kind(object))
				decode(t, object)
			}
			slices.Sort(kinds)
			if got := strings.Join(kinds, " "); got != c.kinds {
				t.Errorf("kinds %s, want %s", got, c.kinds)
			}
		})
	}
}

const everything = `
replicas: 5
image: {tag: v9}
imagePullSecrets: [{name: registry}]
auth: {existingSecret: users}
cluster: {existingSecret: nodes, forgetAfter: 1h}
config: |
  heartbeat = 30
  cluster_name = orders
env: [{name: WARREN_TRACES, value: "http://collector:4317"}]
volumes: [{name: definitions, configMap: {name: ours}}]
volumeMounts: [{name: definitions, mountPath: /etc/warren/definitions, readOnly: true}]
persistence: {size: 1Gi, storageClass: slow, log: {size: 50Gi, storageClass: fast}}
tls: {existingSecret: certificate}
service:
  type: LoadBalancer
  annotations: {a: b}
  externalTrafficPolicy: Local
  perNode: {enabled: true, type: LoadBalancer, annotations: {host: $(NODE).example.org}, externalTrafficPolicy: Local}
podAnnotations: {c: d}
nodeSelector: {disk: ssd}
tolerations: [{key: broker, operator: Exists}]
priorityClassName: high
serviceAccountName: broker
objectStore: {url: "s3://bucket/prefix", endpoint: "https://store:9000", region: eu-west-1, existingSecret: keys}
networkPolicy:
  clients: [{podSelector: {matchLabels: {uses: orders}}}]
  management: [{podSelector: {matchLabels: {uses: people}}}]
  metrics: [{podSelector: {matchLabels: {uses: monitors}}}]
user: 1000650000
`

func rendered(t *testing.T, values string) []string {
	t.Helper()
	objects, err := Render(values, "Helm")
	if err != nil {
		t.Fatal(err)
	}
	return objects
}

func read(t *testing.T, file string) string {
	t.Helper()
	b, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

// decode parses an object and rejects unknown fields. It returns nil for custom resources, which have no Go type here.
func decode(t *testing.T, object string) any {
	t.Helper()
	name := kind(object)
	if _, theirs := extensions[name]; theirs {
		return nil
	}
	into, known := types[name]
	if !known {
		t.Fatalf("an object of unknown kind %q:\n%s", name, object)
	}
	of := into()
	if err := yaml.UnmarshalStrict([]byte(object), of); err != nil {
		t.Errorf("%v\n%s", err, object)
	}
	return of
}

func TestServicesSelectOnlyBrokerPods(t *testing.T) {
	var set *apps.StatefulSet
	var services []*core.Service
	var others []*core.Pod
	for _, object := range rendered(t, "") {
		switch o := decode(t, object).(type) {
		case *apps.StatefulSet:
			set = o
		case *core.Service:
			services = append(services, o)
		case *core.Pod:
			others = append(others, o)
		}
	}
	ports := make(map[string]bool)
	for _, p := range set.Spec.Template.Spec.Containers[0].Ports {
		ports[p.Name] = true
	}
	for _, s := range services {
		if !matches(s.Spec.Selector, set.Spec.Template.Labels) {
			t.Errorf("Service %s does not select the nodes", s.Name)
		}
		for _, p := range s.Spec.Ports {
			if !ports[p.TargetPort.String()] {
				t.Errorf("Service %s: the nodes have no port %s", s.Name, p.TargetPort.String())
			}
		}
		for _, pod := range others {
			if matches(s.Spec.Selector, pod.Labels) {
				t.Errorf("Service %s also selects pod %s", s.Name, pod.Name)
			}
		}
	}
	if !slices.ContainsFunc(services, func(s *core.Service) bool { return s.Name == set.Spec.ServiceName && s.Spec.PublishNotReadyAddresses }) {
		t.Errorf("no Service %s has the addresses of nodes that do not serve yet", set.Spec.ServiceName)
	}
}

func TestPerNodeServices(t *testing.T) {
	services := make(map[string]*core.Service)
	var set *apps.StatefulSet
	for _, object := range rendered(t, everything) {
		switch o := decode(t, object).(type) {
		case *apps.StatefulSet:
			set = o
		case *core.Service:
			services[o.Name] = o
		}
	}
	for i := range *set.Spec.Replicas {
		pod := fmt.Sprintf("%s-%d", set.Name, i)
		s := services[pod]
		if s == nil {
			t.Fatalf("no Service is named like pod %s", pod)
		}
		labels := maps.Clone(set.Spec.Template.Labels)
		labels[apps.StatefulSetPodNameLabel] = pod
		if !matches(s.Spec.Selector, labels) || matches(s.Spec.Selector, set.Spec.Template.Labels) {
			t.Errorf("Service %s does not select only its node: %v", pod, s.Spec.Selector)
		}
		if want := services[set.Name].Spec.Ports; !reflect.DeepEqual(s.Spec.Ports, want) {
			t.Errorf("Service %s has ports %v, want %v", pod, s.Spec.Ports, want)
		}
		if host := s.Annotations["host"]; host != pod+".example.org" {
			t.Errorf("Service %s is annotated with host %s", pod, host)
		}
	}
}

func TestSeparateLogVolume(t *testing.T) {
	for values, want := range map[string]string{
		"":         "/var/lib/warren:10Gi",
		everything: "/var/lib/warren:1Gi:slow /var/lib/warren/log:50Gi:fast",
	} {
		for _, object := range rendered(t, values) {
			set, ok := decode(t, object).(*apps.StatefulSet)
			if !ok {
				continue
			}
			var got []string
			for _, claim := range set.Spec.VolumeClaimTemplates {
				for _, m := range set.Spec.Template.Spec.Containers[0].VolumeMounts {
					if m.Name != claim.Name {
						continue
					}
					text := m.MountPath + ":" + claim.Spec.Resources.Requests.Storage().String()
					if class := claim.Spec.StorageClassName; class != nil {
						text += ":" + *class
					}
					got = append(got, text)
				}
			}
			if got := strings.Join(got, " "); got != want {
				t.Errorf("volumes %s, want %s", got, want)
			}
		}
	}
}

func matches(selector, labels map[string]string) bool {
	for name, value := range selector {
		if labels[name] != value {
			return false
		}
	}
	return len(selector) > 0
}

func TestNetworkPolicyAllowsOnlyConfiguredPeers(t *testing.T) {
	const clients = `networkPolicy: {clients: [{podSelector: {matchLabels: {uses: orders}}}]}`
	for _, c := range []struct {
		values string
		want   string // allowed peers for each port; an empty list allows all
	}{
		{"", "amqp: management: prometheus:"},
		{clients, "amqp:test,orders management:test,orders prometheus:"},
		{`networkPolicy: {clients: [{podSelector: {matchLabels: {uses: orders}}}], standby: [{podSelector: {matchLabels: {uses: west}}}]}`,
			"amqp:test,orders management:test,orders,west prometheus:"},
		{everything, "amqp:test,orders amqps:test,orders management:test,people management-tls:test,people prometheus:monitors"},
	} {
		var got []string
		for _, object := range rendered(t, c.values) {
			policy, ok := decode(t, object).(*networking.NetworkPolicy)
			if !ok {
				continue
			}
			for _, rule := range policy.Spec.Ingress[1:] { // skip the first rule, which covers traffic between nodes
				for _, p := range rule.Ports {
					got = append(got, p.Port.String()+":"+strings.Join(named(rule.From), ","))
				}
			}
		}
		if got := strings.Join(got, " "); got != c.want {
			t.Errorf("%s\nlets in %s\nwant    %s", c.values, got, c.want)
		}
	}
}

// named returns a name for each allowed peer: the value of its "uses" label, or "test" for the `helm test` pod, which has no such label.
func named(peers []networking.NetworkPolicyPeer) []string {
	var names []string
	for _, p := range peers {
		name := "test"
		if uses := p.PodSelector.MatchLabels["uses"]; uses != "" {
			name = uses
		}
		names = append(names, name)
	}
	return names
}

func TestNodesRunAsTheConfiguredUser(t *testing.T) {
	for values, want := range map[string]int64{"": 999, everything: 1000650000} {
		for _, object := range rendered(t, values) {
			set, ok := decode(t, object).(*apps.StatefulSet)
			if !ok {
				continue
			}
			pod := set.Spec.Template.Spec
			container := pod.Containers[0].SecurityContext
			if *pod.SecurityContext.FSGroup != want || *container.RunAsUser != want || *container.RunAsGroup != want {
				t.Errorf("want user %d:\n%s", want, object)
			}
		}
	}
}

func TestChartRejectsReplicaCountsThatCouldFormTwoClusters(t *testing.T) {
	for values, right := range map[string]bool{
		"replicas: 1": true, "replicas: 3": true, "replicas: 5": true, "replicas: 6": false, "{replicas: 7, cluster: {expect: 4}}": true,
	} {
		if _, err := Render(values, "Helm"); (err == nil) != right {
			t.Errorf("%s: %v", values, err)
		}
	}
}

// The plain manifests must equal the rendered chart, except for the Helm-only parts.
func TestPlainManifests(t *testing.T) {
	objects, err := Render(read(t, plainValues), "kubectl")
	if err != nil {
		t.Fatal(err)
	}
	objects = slices.DeleteFunc(objects, func(o string) bool { return strings.Contains(o, "helm.sh/hook") })
	want := "# Generated from deploy/helm/warren by \"make manifests\".\n" + strings.Join(objects, "---\n")
	if *update {
		if err := os.WriteFile(plain, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if read(t, plain) != want {
		t.Errorf("%s differs from the rendered chart; run make manifests", plain)
	}
}
