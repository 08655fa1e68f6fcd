package standby

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/internal/standby/pair"
)

func TestTheStatusHasTheCommandsThatItAdvises(t *testing.T) {
	named := regexp.MustCompile(`\b(promote|failback|follow|switchover|forget_standby|\w+_max_lag)\b|--[a-z-]+`)
	for _, p := range []pair.Progress{
		{Stopped: true, Error: "lost. " + pair.StopAdvice}, {Stopped: true, Error: "lost. " + pair.OwnLossAdvice}, {Behind: pair.Behind{Held: []uint64{1}}},
	} {
		for _, role := range []pair.Role{pair.Standby, pair.Primary} {
			status := Describe(pair.State{Role: role, Progress: p, Peer: pair.Peer{CallError: "refused"}}, time.Now())
			for _, word := range named.FindAllString(status.LastError, -1) {
				if !strings.Contains(fmt.Sprint(status.Commands), word) {
					t.Errorf("%q names %s, but the commands are %v", status.LastError, word, status.Commands)
				}
			}
			for _, c := range status.Commands {
				if onStandby := c.OtherCluster == (role == pair.Primary); onStandby == (c.Args[0] == "failback") {
					t.Errorf("the %s advises %+v on the wrong cluster", role, c)
				}
			}
		}
		if status := Describe(pair.State{Role: pair.Fenced, Progress: p}, time.Now()); status.Commands != nil {
			t.Errorf("a fenced cluster advises %v, which concerns its former role", status.Commands)
		}
	}
}

func TestAdviceThatOffersOverwriteFirstWarnsOfTheLastCopy(t *testing.T) {
	_, fenced := (&pair.State{Role: pair.Fenced}).CheckFollow(false)
	for _, text := range []string{pair.StopAdvice, pair.OwnLossAdvice, WholeQueuesRefusal, fenced.Error()} {
		if before, _, _ := strings.Cut(text, "--overwrite"); !strings.Contains(before, "last copy") {
			t.Errorf("%q offers --overwrite without a warning", text)
		}
	}
}

// The old primary may have been reopened since its last report, and a promotion of the standby would then make two primaries.
func TestAStandbyThatIsCutOffInASwitchoverDoesNotClaimThatThereIsNoPrimary(t *testing.T) {
	s := pair.State{
		Role: pair.Standby, Generation: 1, Peer: pair.Peer{Role: pair.Fenced, Generation: 1},
		Switchover: pair.Switchover{Attempt: 1, Active: true}, Progress: pair.Progress{Point: time.Unix(1, 0)},
	}
	for range 2 {
		if status := Describe(s, time.Now()); status.LastError != "" || status.Commands != nil {
			t.Errorf("the status is %+v", status)
		}
		s.AbortSwitchover(1)
	}
}

// A standby that has lost data may have no complete copy, and its backup is then refused without the flag.
func TestAStandbyThatHasLostDataIsBackedUpAsItIs(t *testing.T) {
	status := Describe(pair.State{Role: pair.Standby, Progress: pair.Progress{Stopped: true, Error: pair.OwnLossAdvice}}, time.Now())
	if got := fmt.Sprint(status.Commands); !strings.HasPrefix(got, "[{[backup FILE --allow-incomplete]") {
		t.Errorf("the commands are %s", got)
	}
}

// A stopped standby stores its advice as text, which outlasts an upgrade and goes to a primary that may run another release.
// If you reword the advice, State.Remedy must still recognize these texts.
func TestStoredAdviceKeepsItsCommands(t *testing.T) {
	for text, want := range map[string]string{
		"To keep the messages of both clusters, run promote --force on the standby, and then failback on the other cluster. " +
			"To discard the standby's data, repeat its follow command with --overwrite": "promote failback follow ",
		"Keep using the primary, and make a new copy: repeat the standby's follow command with --overwrite. " +
			"That discards the standby's data, so back it up first if the primary has lost messages too": "backup follow ",
	} {
		got := ""
		for _, c := range Describe(pair.State{Role: pair.Standby, Progress: pair.Progress{Stopped: true, Error: "lost. " + text}}, time.Now()).Commands {
			got += c.Args[0] + " "
		}
		if got != want {
			t.Errorf("%q has the commands %q, want %q", text, got, want)
		}
	}
}
