package management

import (
	"context"
	"log/slog"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/federation"
	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/shovel"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/worker"
	"github.com/warrenmq/warren/broker/workerstate"
)

// shovelValue returns a valid shovel definition, with the given keys overriding the defaults.
func shovelValue(keys string) string {
	return `{"src-uri":"amqp://","src-queue":"a","dest-uri":"amqp://u:secret@h",` + keys + `}`
}

func TestShovelRoutes(t *testing.T) {
	const put = `PUT /api/parameters/shovel/%2F/s {"value":`
	newWorld(t).steps([]step{
		{put + `{"src-uri":"amqp://","src-queue":"a"}}`, 400, `Validation failed\n\nKey \"dest-uri\" not found in s\n`},
		{put + shovelValue(`"dest-protocol":"amqp10"`) + "}", 400, `Key \"dest-address\" not found in s`},
		{"GET /api/shovels/vhost/%2F/s", 404, objectNotFound},
		{put + shovelValue(`"internal":true`) + "}", 201, ""},
		{"DELETE /api/shovels/vhost/%2F/s", 405, "Cannot delete protected shovel"},
		{put + shovelValue(`"internal":"true"`) + "}", 204, ""},
		{"GET /api/shovels/vhost/%2F/s", 200, `"component":"shovel","name":"s"`},
		{"DELETE /api/shovels/vhost/%2F/s", 405, "Cannot delete protected shovel"},
		{put + shovelValue(`"internal":false`) + "}", 204, ""},
		{"DELETE /api/shovels/vhost/%2F/s", 204, ""},
		{"GET /api/parameters/shovel", 200, "[]"},
		{"DELETE /api/shovels/vhost/%2F/s", 204, ""},
		{"DELETE /api/shovels/vhost/none/s", 404, objectNotFound},
		{"GET /api/shovels/none", 404, objectNotFound},
	})
}

func TestSettingAShovelRequiresAccessToItsLocalVHosts(t *testing.T) {
	w := newWorld(t)
	w.steps([]step{{"PUT /api/vhosts/own {}", 201, ""}})
	w.addUser("p", "policymaker", "own")
	for keys, want := range map[string]string{
		`"src-uri":"amqp:///own"`:                                    "",
		`"src-uri":"amqp://"`:                                        `user \"p\" may not connect to vhost \"/\"`,
		`"src-uri":"amqp://h","src-protocol":"local"`:                `may not connect to vhost \"/\"`,
		`"src-uri":"amqp://u:a@/secret@h"`:                           `may not connect to vhost \"(hidden)@h\"`,
		`"src-uri":"amqp:///none"`:                                   `may not connect to vhost \"none\"`,
		`"src-uri":"amqp://h","dest-uri":["amqp://h","amqp:///%2F"]`: `may not connect to vhost \"/\"`,
	} {
		got := w.as("p", `PUT /api/parameters/shovel/own/s {"value":`+shovelValue(keys)+"}")
		if (got.Code == 400) != (want != "") || got.Code > 400 || !strings.Contains(got.Body.String(), want) {
			t.Errorf("%s: %d %s, want %s", keys, got.Code, got.Body, want)
		}
	}
}

func TestShovelFaultsRefuseOnlyNewDefinitions(t *testing.T) {
	value := shovelValue(`"dest-queue":"b","dest-queue-args":{"x-message-ttl":-1}`)
	put := `PUT /api/parameters/shovel/%2F/s {"value":` + value + "}"
	w := newWorld(t)
	w.steps([]step{{put, 400, "invalid arg 'x-message-ttl' in dest-queue-args"}})
	_, report := w.post("/api/definitions/%2F", `{"parameters":[{"component":"shovel","name":"s","value":`+value+`}]}`)
	if report.FailedCount != 0 || report.WarningCount != 1 {
		t.Errorf("the import reports %+v, want one warning", report)
	}
	w.steps([]step{{put, 204, ""}})
}

func TestLinksThatOlderNodesRefuseWaitForTheUpgrade(t *testing.T) {
	for component, value := range map[string]string{
		topology.ShovelComponent:   shovelValue(`"src-prefetch-count":"5"`),
		topology.UpstreamComponent: `{"uri":"amqp://h?locale=en"}`,
		federation.SetComponent:    `[{"upstream":"u","max-hops":0}]`,
	} {
		w := newWorld(t)
		w.top.SetLevel(level.Third)
		put := "PUT /api/parameters/" + component + `/%2F/l {"value":` + value + "}"
		w.steps([]step{{put, 400, "finish upgrading all nodes"}})
		_, report := w.post("/api/definitions/%2F", `{"parameters":[{"component":"`+component+`","name":"l","value":`+value+`}]}`)
		if report.FailedCount != 1 {
			t.Errorf("%s: the import reports %+v, want one failure", component, report)
		}
		w.top.SetLevel(level.Fourth)
		w.steps([]step{{put, 201, ""}})
	}
}

func TestImportAcceptsAMQP10Shovels(t *testing.T) {
	w := newWorld(t)
	code, report := w.post("/api/definitions/%2F", `{"parameters":[
		{"component":"shovel","name":"new","value":`+shovelValue(`"dest-protocol":"amqp10","dest-address":"/queues/b"`)+`},
		{"component":"shovel","name":"old","value":`+shovelValue(`"dest-queue":"b"`)+`}]}`)
	if code != 200 || len(report.Skipped) > 0 {
		t.Errorf("the import returned %d and skipped %v", code, report.Skipped)
	}
	w.steps([]step{{"GET /api/parameters/shovel?columns=name", 200, `[{"name":"new"},{"name":"old"}]`}})
}

func TestShovelThatCannotRunYetCausesAWarning(t *testing.T) {
	value := shovelValue(`"dest-queue":"b"`)
	for _, request := range []string{
		`PUT /api/parameters/shovel/%2F/s {"value":` + value + `}`,
		`POST /api/definitions/%2F {"parameters":[{"component":"shovel","name":"s","value":` + value + `}]}`,
	} {
		w := newWorld(t)
		w.top.SetLevel(level.Second)
		if got := w.warnings(request); !strings.Contains(got, "until all nodes are upgraded") {
			t.Errorf("%s warns %q", request, got)
		}
	}
}

func TestSettingAnUpstreamRequiresAccessToItsLocalVHosts(t *testing.T) {
	w := newWorld(t)
	w.steps([]step{{"PUT /api/vhosts/own {}", 201, ""}})
	w.addUser("p", "policymaker", "own")
	for uri, want := range map[string]string{
		`"amqp://"`: "", `"amqp://h/%2F"`: "",
		`["amqp://h","amqp:///%2F"]`: `user \"p\" may not connect to vhost \"/\"`,
		`"amqp://guest@/none"`:       `may not connect to vhost \"none\"`,
	} {
		got := w.as("p", `PUT /api/parameters/federation-upstream/own/u {"value":{"uri":`+uri+"}}")
		if (got.Code == 400) != (want != "") || got.Code > 400 || !strings.Contains(got.Body.String(), want) {
			t.Errorf("%s: %d %s, want %s", uri, got.Code, got.Body, want)
		}
	}
}

func TestLoopingShovelsAndMissingUpstreamsCauseWarnings(t *testing.T) {
	const loop = "in an endless loop"
	shovel := func(keys string) string {
		return `PUT /api/parameters/shovel/%2F/s {"value":{"src-uri":"amqp://","src-queue":"q",` + keys + `}}`
	}
	policy := func(definition string) string {
		return `PUT /api/policies/%2F/p {"pattern":"","definition":{` + definition + `}}`
	}
	imported := func(upstream string) string {
		return `POST /api/definitions/%2F {"policies":[{"name":"p","pattern":"","definition":{"federation-upstream":"` + upstream + `"}}],
			"parameters":[{"component":"federation-upstream","name":"u","value":{"uri":"amqp://h"}}]}`
	}
	for request, want := range map[string]string{
		shovel(`"dest-uri":"amqp:///%2F","dest-queue":"q"`):                               loop,
		shovel(`"dest-uri":["amqp://h","amqp://"],"dest-queue":"q"`):                      loop,
		shovel(`"dest-uri":"amqp://","dest-exchange":"","dest-exchange-key":"q"`):         loop,
		shovel(`"dest-uri":"amqp://","dest-exchange":"x","dest-exchange-key":"q"`):        "",
		shovel(`"dest-uri":"amqp://","dest-queue":"q","src-delete-after":"queue-length"`): "",
		shovel(`"dest-uri":"amqp://","dest-queue":"other"`):                               "",
		shovel(`"dest-uri":"amqp:///other","dest-queue":"q"`):                             "",
		shovel(`"dest-uri":"amqp://h","dest-queue":"q"`):                                  "",

		policy(`"federation-upstream":"u"`):       "federation-upstream has no effect until",
		policy(`"federation-upstream-set":"s"`):   "federation-upstream-set has no effect until",
		policy(`"federation-upstream-set":"all"`): "",
		imported("typo"):                          "federation-upstream has no effect until",
		imported("u"):                             "", // no warning, although the upstream is imported after the policy
	} {
		w := newWorld(t)
		got, log := w.warnings(request), w.log.String()
		if !strings.Contains(got, want) || !strings.Contains(log, want) || (got == "") != (want == "") {
			t.Errorf("%s\nwarns %s\nlogs  %s\nwant  %s", request, got, log, want)
		}
		if want == loop && strings.Contains(log, "no effect") {
			t.Errorf("%s\nthe log says that a running shovel has no effect: %s", request, log)
		}
	}
}

func TestPausingAnExchangeShovelWarnsAboutMissedMessages(t *testing.T) {
	for source, warns := range map[string]bool{
		`"src-queue":"a"`:                                   false,
		`"src-exchange":"amq.topic"`:                        true,
		`"src-protocol":"amqp10","src-address":"/queues/a"`: false,
		`"src-protocol":"amqp10","src-address":"/topic/a"`:  true,
	} {
		w := newWorld(t)
		w.top.SetLevel(level.Third)
		w.warnings(`PUT /api/parameters/shovel/%2F/s {"value":{"src-uri":"amqp://h","dest-uri":"amqp://","dest-queue":"b",` + source + `}}`)
		if got := w.warnings(`PUT /api/shovels/vhost/%2F/s/pause `); strings.Contains(got, "misses") != warns {
			t.Errorf("%s: the warning is %q", source, got)
		}
	}
}

func TestOnlyAdministratorsCanResumeALinkPausedByAnUpgrade(t *testing.T) {
	for _, link := range []struct{ component, path, value string }{
		{topology.ShovelComponent, "/api/shovels/vhost/own/l", shovelValue(`"src-uri":"amqp:///own"`)},
		{topology.UpstreamComponent, "/api/federation-upstreams/own/l", `{"uri":"amqp://h"}`},
	} {
		w := newWorld(t)
		w.steps([]step{{"PUT /api/vhosts/own {}", 201, ""}})
		w.addUser("p", "policymaker", "own")
		w.addUser("a", "administrator", "own")
		w.View(func(definitions *topology.Topology) {
			definitions.SetLevel(level.Second)
			if _, err := definitions.Apply(topology.SetParameter{Parameter: topology.Parameter{VHost: "own", Component: link.component, Name: "l", Value: "old"}}); err != nil {
				t.Fatal(err)
			}
			definitions.SetLevel(level.Third)
		})
		for _, s := range []struct {
			user, path string
			code       int
			pause      topology.Pause
		}{
			{"p", link.path + "/resume", 401, topology.PausedByUpgrade},
			{"p", link.path + "/pause", 401, topology.PausedByUpgrade}, // refused, or this user could replace PausedByUpgrade with an ordinary pause and then resume the link
			{"p", "/api/parameters/" + link.component + `/own/l {"value":` + link.value + "}", 204, topology.PausedByUpgrade},
			{"a", link.path + "/resume", 204, topology.NotPaused},
			{"p", link.path + "/pause", 204, topology.PausedByOperator},
			{"p", link.path + "/resume", 204, topology.NotPaused},
		} {
			got := w.as(s.user, "PUT "+s.path)
			var state topology.Link
			w.View(func(t *topology.Topology) { state, _ = t.Link("own", link.component, "l") })
			if got.Code != s.code || state.Pause != s.pause {
				t.Errorf("PUT %s as %s: %d %s with pause %d, want %d with pause %d", s.path, s.user, got.Code, got.Body, state.Pause, s.code, s.pause)
			}
		}
	}
}

// exampleLinkID identifies the link that federate creates.
const exampleLinkID = "ecc32017e403"

// federate links the exchange x to the upstream p.
func (w *world) federate() {
	w.steps([]step{
		{`PUT /api/parameters/federation-upstream/%2F/p {"value":{"uri":"amqp://h"}}`, 201, ""},
		{`PUT /api/policies/%2F/federate {"pattern":"^x$","definition":{"federation-upstream":"p"},"apply-to":"exchanges"}`, 201, ""},
	})
}

// idleSupervisor provides a supervisor that lists the fixture's shovels and federation links without running them.
func (w *world) idleSupervisor() func() *worker.Supervisor {
	definitions := &unwatched{world: w}
	s := worker.New(worker.Config{
		Store: emptyWorkerStore{}, Definitions: definitions, Logger: slog.New(slog.DiscardHandler),
		Providers: map[worker.Kind]worker.Provider{worker.Shovel: &shovel.Provider{}, worker.Federation: federation.NewProvider(federation.Config{})},
	})
	return func() *worker.Supervisor {
		definitions.changed([]topology.Change{{Kind: topology.Reset}})
		return s
	}
}

// unwatched stores the supervisor's change callback. The fixture sends no notifications, so the test invokes the callback itself.
type unwatched struct {
	*world
	changed func([]topology.Change)
}

func (u *unwatched) Watch(changed func([]topology.Change)) { u.changed = changed }

// emptyWorkerStore accepts every command and assigns no workers. It omits the methods that only a running supervisor calls.
type emptyWorkerStore struct{ worker.Store }

func (emptyWorkerStore) Watch(func())                       {}
func (emptyWorkerStore) Read(read func(*workerstate.State)) { read(workerstate.New()) }
func (emptyWorkerStore) Apply(context.Context, []workerstate.Command) ([]bool, error) {
	return []bool{true}, nil
}
