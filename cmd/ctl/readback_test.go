//go:build system

package ctl

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/cmd/control"
	"github.com/warrenmq/warren/cmd/node"
	"github.com/warrenmq/warren/test/live"
)

// readbackRow is one paragraph of testdata/readback.txt, which describes the keys.
type readbackRow map[string][]string

func readbackRows(t *testing.T) (rows []readbackRow) {
	text, err := os.ReadFile("testdata/readback.txt")
	must(t, err)
	for paragraph := range strings.SplitSeq(string(text), "\n\n") {
		row := readbackRow{}
		for line := range strings.Lines(paragraph) {
			key, value, _ := strings.Cut(strings.TrimSpace(line), " ")
			if !slices.Contains(strings.Fields("# given set again list shows clear cleared then exempt"), key) {
				t.Fatalf("unknown key in %q", line)
			}
			row[key] = append(row[key], strings.TrimSpace(value))
		}
		rows = append(rows, row)
	}
	return rows
}

func isRequest(step string) bool { return step[0] >= 'A' && step[0] <= 'Z' }

// try runs a command or sends a request, and returns the output.
func (n realNode) try(t *testing.T, step string) (string, error) {
	words := strings.Fields(step)
	if !isRequest(step) {
		r := run(t, n.dir, append([]string{"-q"}, words...)...)
		if r.code != 0 {
			return r.err, fmt.Errorf("exit code %d: %s", r.code, r.err)
		}
		return r.out, nil
	}
	header := http.Header{"Content-Type": {"application/json"}}
	body, err := control.NewClient(n.dir).Exchange(t.Context(), words[0], words[1], header, strings.NewReader(strings.Join(words[2:], " ")))
	if err != nil {
		return err.Error(), err
	}
	return string(body), nil
}

// check sets, lists, sets again, clears and lists.
func (row readbackRow) check(t *testing.T, n realNode) {
	do := func(steps []string) {
		for _, step := range steps {
			if _, err := n.try(t, step); err != nil {
				t.Fatalf("%s: %v", step, err)
			}
		}
	}
	// Some listings are health checks, whose failure is their result.
	await := func(when, want string, matches func(string) bool) string {
		for deadline := time.Now().Add(live.Patience); ; time.Sleep(pollPause) {
			got, _ := n.try(t, row["list"][0])
			if matches(got) {
				return got
			}
			if time.Now().After(deadline) {
				t.Fatalf("%s, %s shows %q, want %s", when, row["list"][0], got, want)
			}
		}
	}
	shows := regexp.MustCompile("(?m)" + row["shows"][0])
	do(row["given"])
	before := await("at first", "no "+shows.String(), func(got string) bool { return !shows.MatchString(got) })
	do(row["set"])
	set := await("after setting", shows.String(), shows.MatchString)
	if row["again"] == nil {
		do(row["set"])
	} else if text, err := n.try(t, row["set"][0]); err == nil || !strings.Contains(text, row["again"][0]) {
		t.Errorf("setting again: %q, %v; want the error %q", text, err, row["again"][0])
	}
	await("after setting again", set, func(got string) bool { return got == set })
	do(row["clear"])
	if row["cleared"] != nil {
		await("after clearing", row["cleared"][0], regexp.MustCompile(row["cleared"][0]).MatchString)
	} else {
		await("after clearing", before, func(got string) bool { return got == before })
	}
	do(row["then"])
}

func TestWhatWasSetCanBeReadBack(t *testing.T) {
	t.Parallel()
	n := startNodesWith(t, node.Config{Protocols: node.Protocols{STOMP: node.Listeners{Listen: node.Nowhere}}}, "n1")[0]
	for _, row := range readbackRows(t) {
		if row["set"] != nil {
			t.Run(row["set"][0], func(t *testing.T) { row.check(t, n) })
		}
	}
}

// routeOf returns the route that serves a request: of the matching ones, the one with the fewest variables.
func routeOf(request string, routes []string) (found string) {
	words := strings.Fields(request)
	path, _, _ := strings.Cut(words[1], "?")
	variable := regexp.MustCompile(`\{\w+\}`)
	for _, route := range routes {
		matches := regexp.MustCompile("^" + variable.ReplaceAllString(route, "[^/]+") + "$").MatchString(words[0] + " " + path)
		if matches && (found == "" || strings.Count(route, "{") < strings.Count(found, "{")) {
			found = route
		}
	}
	return found
}

// changingRoutes returns all routes other than GET.
func changingRoutes(t *testing.T) (routes []string) {
	document, err := startNodes(t, "n1")[0].try(t, "GET /api/warren/openapi.json")
	must(t, err)
	var api struct{ Paths map[string]map[string]any }
	must(t, json.Unmarshal([]byte(document), &api))
	for path, methods := range api.Paths {
		for _, method := range []string{"put", "post", "patch", "delete"} {
			if methods[method] != nil {
				routes = append(routes, strings.ToUpper(method)+" "+path)
			}
		}
	}
	if len(routes) < 100 {
		t.Fatalf("the API describes only %d changing routes", len(routes))
	}
	return routes
}

func TestEveryCommandAndRouteHasAReadbackRow(t *testing.T) {
	t.Parallel()
	routes := changingRoutes(t)
	open := slices.Clone(routes)
	for _, c := range allCommands() {
		name := c.name()
		if c.tools == inPlugins {
			name = "plugins " + name
		}
		if c.section != healthChecks && c.section != noEffect && c.section != notSupported && !strings.HasPrefix(name, "list_") {
			open = append(open, name)
		}
	}
	rows := readbackRows(t)
	for _, row := range rows {
		for _, step := range slices.Concat(row["set"], row["clear"]) {
			route := ""
			if isRequest(step) {
				route = routeOf(step, routes)
			}
			open = slices.DeleteFunc(open, func(name string) bool {
				return strings.HasPrefix(step+" ", name+" ") || name == route
			})
		}
	}
	for _, row := range rows {
		for _, list := range row["exempt"] {
			for name := range strings.SplitSeq(list, ", ") {
				i := slices.Index(open, name)
				if i < 0 || row["#"] == nil {
					t.Errorf("the exemption of %q has no reason, or is not needed", name)
					continue
				}
				open = slices.Delete(open, i, i+1)
			}
		}
	}
	slices.Sort(open)
	for _, name := range open {
		t.Errorf("%s: add a row or an exemption to testdata/readback.txt", name)
	}
}
