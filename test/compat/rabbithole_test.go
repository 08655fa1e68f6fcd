//go:build system

package compat

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/warrenmq/warren/test/cluster"
	"github.com/warrenmq/warren/test/internal/httpcall"
)

// rabbitHole is the Go client for RabbitMQ's HTTP API. Its tests expect a local broker on the default ports.
const rabbitHole = "github.com/michaelklishin/rabbit-hole/v3@v3.6.0"

// foreign lists the rabbit-hole tests of features that Warren lacks. Each key is a substring of a test name.
var foreign = map[string]string{
	"PUT /api/parameters/{component}/{vhost}/{name} when": "the first of these leaves its upstream behind",
}

const (
	insideLimit = 9 * time.Minute
	// outputDelay limits the wait for a killed process's output.
	outputDelay = 5 * time.Second
)

// inNamespace is an environment variable. It is set if the process runs in its own network namespace.
const inNamespace = "WARREN_TEST_NAMESPACE"

// TestRabbitHole runs rabbit-hole's own test suite in a network namespace, where the default ports are always free.
func TestRabbitHole(t *testing.T) {
	if rabbit() {
		t.Skip("they are RabbitMQ's own")
	}
	if os.Getenv(inNamespace) != "" {
		t.Run("inside", rabbitHoleInside)
		return
	}
	program := buildRabbitHole(t)
	bin, err := cluster.Binary()
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), insideLimit)
	defer cancel()
	inside := exec.CommandContext(ctx, os.Args[0], "-test.run=^TestRabbitHole$", "-test.v", "-test.timeout=8m")
	inside.WaitDelay = outputDelay
	inside.Env = append(os.Environ(), inNamespace+"="+program, "WARREN_BIN="+bin)
	inside.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET, Pdeathsig: syscall.SIGKILL}
	out, err := inside.CombinedOutput()
	if errors.Is(err, syscall.EPERM) {
		t.Skip("no network namespace can be made here")
	}
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	t.Logf("%s", out)
}

// buildRabbitHole compiles rabbit-hole's test binary.
func buildRabbitHole(t *testing.T) string {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), "go", "mod", "download", "-json", rabbitHole).Output()
	var module struct{ Dir string }
	if err == nil {
		err = json.Unmarshal(out, &module)
	}
	if err != nil {
		t.Fatalf("download %s: %v", rabbitHole, err)
	}
	program := filepath.Join(t.TempDir(), "rabbit-hole")
	build := exec.CommandContext(t.Context(), "go", "test", "-c", "-vet=off", "-o", program, ".")
	build.Dir = module.Dir
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("build %s: %v\n%s", rabbitHole, err, out)
	}
	return program
}

func rabbitHoleInside(t *testing.T) {
	if out, err := exec.CommandContext(t.Context(), "ip", "link", "set", "lo", "up").CombinedOutput(); err != nil {
		t.Fatalf("loopback: %v\n%s", err, out)
	}
	ctx, cancel := context.WithTimeout(t.Context(), waitLimit)
	defer cancel()
	cluster.RunForTest(ctx, t, cluster.Options{Size: 1, Args: []string{"--listen", ":5672", "--management", ":15672"}})
	const all = `{"configure":".*","write":".*","read":".*"}`
	for _, p := range [][2]string{
		{"vhosts/rabbit%2Fhole", "{}"}, {"users/policymaker", `{"password":"policymaker","tags":"policymaker"}`},
		{"permissions/rabbit%2Fhole/policymaker", all}, {"permissions/%2F/policymaker", all},
	} {
		if err := httpcall.JSON(t.Context(), http.DefaultClient, http.MethodPut, "http://guest:guest@127.0.0.1:15672/api/"+p[0], p[1], nil); err != nil {
			t.Fatal(err)
		}
	}
	report := filepath.Join(t.TempDir(), "report.json")
	ctx, cancel = context.WithTimeout(t.Context(), 2*waitLimit)
	defer cancel()
	run := exec.CommandContext(ctx, os.Getenv(inNamespace), "-ginkgo.no-color", "-ginkgo.json-report="+report)
	run.Dir, run.WaitDelay = t.TempDir(), outputDelay
	out, _ := run.CombinedOutput() // ignore the exit status: the report lists the failed tests
	judge(t, report, out)
}

// judge checks that the failed tests in rabbit-hole's report are the ones that are expected to fail on Warren.
func judge(t *testing.T, report string, out []byte) {
	t.Helper()
	var suites []struct {
		SpecReports []struct {
			ContainerHierarchyTexts []string
			LeafNodeText, State     string
			Failure                 struct{ Message string }
		}
	}
	b, err := os.ReadFile(report)
	if err == nil {
		err = json.Unmarshal(b, &suites)
	}
	if err != nil {
		t.Fatalf("no report: %v\n%s", err, out)
	}
	count := make(map[string]int)
	for _, suite := range suites {
		for _, s := range suite.SpecReports {
			count[s.State]++
			name := strings.Join(append(s.ContainerHierarchyTexts, s.LeafNodeText), " ")
			if s.State == "passed" || s.State == "skipped" || s.State == "pending" || known(name) {
				continue
			}
			t.Errorf("%s: %s\n%.600s", name, s.State, s.Failure.Message)
		}
	}
	t.Log(fmt.Sprint(count))
	if count["passed"] < 160 {
		t.Errorf("only %d passed", count["passed"])
	}
}

func known(name string) bool {
	for part := range foreign {
		if strings.Contains(name, part) {
			return true
		}
	}
	return false
}
