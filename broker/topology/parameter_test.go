package topology

import (
	"errors"
	"reflect"
	"testing"
)

func TestParametersAreDeletedWithTheirVHost(t *testing.T) {
	top := New()
	apply := func(c Command) error {
		_, err := top.Apply(c)
		return err
	}
	for _, c := range []Command{
		DeclareVHost{VHost: VHost{Name: "v"}},
		SetParameter{Parameter{VHost: "v", Component: "shovel", Name: "s", Value: map[string]any{"src-uri": "amqp://"}}},
		SetParameter{Parameter{VHost: "/", Component: "shovel", Name: "s", Value: int64(1)}},
		SetParameter{Parameter{Name: "cluster_name", Value: "c"}},
	} {
		if err := apply(c); err != nil {
			t.Fatal(err)
		}
	}
	for name, c := range map[string]Command{
		"no such vhost":             SetParameter{Parameter{VHost: "w", Component: "shovel", Name: "s"}},
		"vhost without a component": SetParameter{Parameter{VHost: "/", Name: "s"}},
		"without a name":            SetParameter{Parameter{}},
		"no JSON":                   SetParameter{Parameter{Name: "s", Value: struct{}{}}},
		"there is none":             ClearParameter{VHost: "/", Component: "shovel", Name: "t"},
	} {
		if err := apply(c); err == nil {
			t.Errorf("%s: %+v was not refused", name, c)
		}
	}
	if err := apply(DeleteVHost{Name: "v"}); err != nil {
		t.Fatal(err)
	}
	want := []Parameter{{Name: "cluster_name", Value: "c"}, {VHost: "/", Component: "shovel", Name: "s", Value: int64(1)}}
	if got := top.Parameters(); !reflect.DeepEqual(got, want) {
		t.Errorf("parameters are %+v, want %+v", got, want)
	}
	if err := apply(ClearParameter{Name: "cluster_name"}); err != nil {
		t.Error(err)
	}
	if err := apply(ClearParameter{Name: "cluster_name"}); !errors.Is(err, ErrNotFound) {
		t.Errorf("cleared twice: %v", err)
	}
}
