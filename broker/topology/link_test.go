package topology

import (
	"bytes"
	"errors"
	"testing"

	"github.com/warrenmq/warren/broker/level"
)

func shovelWith(value string) Parameter {
	return Parameter{VHost: DefaultVHost, Component: ShovelComponent, Name: "s", Value: value}
}

func pauseShovel(paused bool) PauseLink { return PauseLink{DefaultVHost, ShovelComponent, "s", paused} }

type linkStep struct {
	name    string
	command Command
	want    Link
}

// runLinkSteps runs the steps. Each command is encoded and decoded, and the state is saved to a snapshot and restored.
func runLinkSteps(t *testing.T, top *Topology, steps []linkStep) {
	t.Helper()
	for _, step := range steps {
		c, err := DecodeCommand(EncodeCommand(step.command))
		if err == nil {
			_, err = top.Apply(c)
		}
		if err == nil {
			top, err = RestoreTopology(top.AppendSnapshot(nil))
		}
		if err != nil {
			t.Fatalf("%s: %v", step.name, err)
		}
		if got, _ := top.Link(DefaultVHost, ShovelComponent, "s"); got != step.want {
			t.Fatalf("%s: got %+v, want %+v", step.name, got, step.want)
		}
	}
}

func TestLinkStaysPausedUntilResumed(t *testing.T) {
	runLinkSteps(t, New(), []linkStep{
		{"create", SetParameter{shovelWith("a")}, Link{1, NotPaused}},
		{"set again", SetParameter{shovelWith("a")}, Link{1, NotPaused}},
		{"import again as paused", SetPausedParameter{shovelWith("a")}, Link{1, NotPaused}},
		{"pause", pauseShovel(true), Link{1, PausedByOperator}},
		{"set again while paused", SetParameter{shovelWith("a")}, Link{1, PausedByOperator}},
		{"change while paused", SetParameter{shovelWith("b")}, Link{2, PausedByOperator}},
		{"resume", pauseShovel(false), Link{2, NotPaused}},
		{"import a change as paused", SetPausedParameter{shovelWith("c")}, Link{3, PausedByImport}},
		{"delete", ClearParameter{DefaultVHost, ShovelComponent, "s"}, Link{}},
		{"create again", SetParameter{shovelWith("c")}, Link{4, NotPaused}},
		{"pause again", pauseShovel(true), Link{4, PausedByOperator}},
		{"delete the vhost", DeleteVHost{DefaultVHost}, Link{}},
		{"create the vhost", DeclareVHost{VHost: VHost{Name: DefaultVHost}}, Link{}},
		{"create in the new vhost", SetParameter{shovelWith("c")}, Link{5, NotPaused}},
	})
}

func TestExistingShovelIsPausedAfterAnUpgradeToLevel3(t *testing.T) {
	top, other := New(), New()
	top.SetLevel(level.Second)
	unrelated := shovelWith("a")
	unrelated.Component = "chisel"
	if _, err := top.Apply(SetParameter{shovelWith("a")}); err != nil {
		t.Fatal(err)
	}
	if _, err := other.Apply(SetParameter{unrelated}); err != nil {
		t.Fatal(err)
	}
	if want := bytes.Replace(other.AppendSnapshot(nil), []byte("chisel"), []byte("shovel"), 1); !bytes.Equal(top.AppendSnapshot(nil), want) {
		t.Error("below level 3, a shovel is not stored like any other parameter")
	}
	for _, c := range []Command{pauseShovel(false), SetPausedParameter{shovelWith("b")}} {
		if _, err := top.Apply(c); !errors.Is(err, ErrPreconditionFailed) {
			t.Errorf("%T at level 2: %v", c, err)
		}
	}
	if changes := top.SetLevel(level.Third); len(changes) != 1 || changes[0].Kind != ParametersChanged {
		t.Errorf("reaching level 3 reports %v", changes)
	}
	runLinkSteps(t, top, []linkStep{
		{"set again", SetParameter{shovelWith("a")}, Link{0, PausedByUpgrade}},
		{"create another link", SetParameter{Parameter{DefaultVHost, UpstreamComponent, "u", "a"}}, Link{0, PausedByUpgrade}},
		{"change", SetParameter{shovelWith("b")}, Link{2, PausedByUpgrade}},
		{"resume", pauseShovel(false), Link{2, NotPaused}},
	})
}
