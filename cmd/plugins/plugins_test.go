package plugins

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
)

func TestCommandsOverrideTheConfiguration(t *testing.T) {
	enable := func(names ...string) Change { return Change{Enable: names} }
	disable := func(names ...string) Change { return Change{Disable: names} }
	for _, c := range []struct {
		name       string
		configured []string
		changes    []Change
		want       []string
	}{
		{"nothing is on by default", nil, []Change{enable("rabbitmq_management")}, nil},
		{"a dependency follows", nil, []Change{enable(WebMQTT)}, []string{MQTT, WebMQTT}},
		{"a dependency leaves with its dependent", nil, []Change{enable(WebMQTT), disable(WebMQTT)}, nil},
		{"an explicit dependency stays", nil, []Change{enable(WebMQTT, MQTT), disable(WebMQTT)}, []string{MQTT}},
		{"a dependent leaves with its dependency", []string{WebMQTT, STOMP}, []Change{disable(MQTT)}, []string{STOMP}},
		{"enable undoes disable", []string{STOMP}, []Change{disable(STOMP), enable(STOMP)}, []string{STOMP}},
		{"set replaces both sources", []string{STOMP}, []Change{enable(WebAMQP), {Enable: []string{MQTT}, Replace: true}}, []string{MQTT}},
	} {
		dir := t.TempDir()
		var choices Choices
		for _, change := range c.changes {
			err := choices.Apply(change).Pruned(c.configured).Save(dir)
			if err == nil {
				choices, err = Load(dir)
			}
			if err != nil {
				t.Fatal(err)
			}
		}
		if got := WithDependencies(choices.Explicit(c.configured)); !slices.Equal(got, c.want) {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}

func TestParseSkipsComments(t *testing.T) {
	for _, text := range []string{"a,b", "a b", "[a,b].\n", "% c\n[a, %% d\n 'b'\n%,e\n]."} {
		if got := Parse(text); !slices.Equal(got, []string{"a", "b"}) {
			t.Errorf("%q: got %q", text, got)
		}
	}
}

func TestPluginsStayOffIfTheListOfDisabledPluginsIsUnreadable(t *testing.T) {
	dir := t.TempDir()
	if err := os.Mkdir(filepath.Join(dir, disabledFile), 0o700); err != nil {
		t.Fatal(err)
	}
	if choices, err := Load(dir); err == nil || len(choices.Explicit(Names())) > 0 {
		t.Errorf("got %v, %v", choices, err)
	}
}
