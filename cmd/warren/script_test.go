package main

import (
	"context"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/warrenmq/warren/cmd/control"
	"github.com/warrenmq/warren/test/ports"
)

// TestMain puts the test binary on the PATH as warren, for the scripts and the tests that start processes.
func TestMain(m *testing.M) {
	testscript.Main(m, map[string]func(){"warren": main})
}

// TestScripts runs the scripts in testdata/script. It sets $AMQP, $PEER and $GOSSIP to free addresses.
func TestScripts(t *testing.T) {
	testscript.Run(t, testscript.Params{Dir: "testdata/script", RequireExplicitExec: true, Setup: func(env *testscript.Env) error {
		for _, name := range []string{"AMQP", "PEER", "GOSSIP"} {
			address, err := ports.Address()
			if err != nil {
				return err
			}
			env.Setenv(name, address)
		}
		env.Defer(func() { // a failed script can leave a detached node running
			_ = control.NewClient(filepath.Join(env.WorkDir, "data")).Post(context.Background(), "/stop", nil, nil)
		})
		return nil
	}})
}

// Every warren command must appear in a script. The warrenctl commands are exempt.
func TestEveryCommandIsInAScript(t *testing.T) {
	files, err := filepath.Glob("testdata/script/*.txt")
	must(t, err)
	var all strings.Builder
	for _, file := range files {
		text, err := os.ReadFile(file)
		must(t, err)
		all.Write(text)
	}
	for _, c := range command().Commands() {
		under := c.Commands()
		for _, one := range under {
			if path := c.Name() + " " + one.Name(); !one.Hidden && !runs(all.String(), path) {
				t.Errorf("no script runs warren %s", path)
			}
		}
		if len(under) == 0 && !runs(all.String(), c.Name()) {
			t.Errorf("no script runs warren %s", c.Name())
		}
	}
}

func runs(scripts, command string) bool {
	return regexp.MustCompile(`(?m)^!? ?exec warren ` + command + `\b`).MatchString(scripts)
}
