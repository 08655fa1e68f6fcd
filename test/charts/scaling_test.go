package charts

import (
	"context"
	"testing"

	"helm.sh/helm/v4/pkg/engine"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/client-go/dynamic"
)

// installed is a fake Kubernetes cluster in which every object reports the same replica count.
type installed struct {
	dynamic.NamespaceableResourceInterface
	replicas int64
}

func (i installed) GetClientFor(string, string) (dynamic.NamespaceableResourceInterface, bool, error) {
	return i, true, nil
}

func (i installed) Namespace(string) dynamic.ResourceInterface { return i }

func (i installed) Get(context.Context, string, meta.GetOptions, ...string) (*unstructured.Unstructured, error) {
	return &unstructured.Unstructured{Object: map[string]any{"spec": map[string]any{"replicas": i.replicas}}}, nil
}

// The chart must refuse to remove two nodes at once, because they could hold a majority of a queue's replicas.
func TestScaleDownIsLimitedToOneNode(t *testing.T) {
	for there, right := range map[int64]bool{1: true, 3: true, 4: true, 5: false} { // key: current node count; value: whether scaling to 3 nodes is allowed
		chart, values, err := load("")
		if err != nil {
			t.Fatal(err)
		}
		if _, err := engine.RenderWithClientProvider(chart, values, installed{replicas: there}); (err == nil) != right {
			t.Errorf("from %d to 3: %v", there, err)
		}
	}
}
