// Package arch checks the project's structure, such as the direction of imports between packages.
package arch

import (
	"go/parser"
	"go/token"
	"io/fs"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
)

const module = "github.com/warrenmq/warren/"

// mayImport maps a package path prefix to the packages of this module that it may import, including their subpackages. The longest matching
// prefix applies, so X/internal/... follows the rule of X.
var mayImport = map[string][]string{
	"proto":           {},
	"broker/wire":     {},
	"broker/wire10":   {},
	"broker/confirm":  {},
	"broker/level":    {},
	"broker/queue":    {"broker/level"},
	"broker/auth":     {"broker/auth", "broker/pattern", "broker/wire", "internal/erlang"},
	"broker/pattern":  {"broker/pattern"},
	"broker/events":   {"broker/auth", "broker/policy", "broker/topology", "internal/moveplan"},
	"broker/stats":    {},
	"broker/quota":    {"broker/topology", "internal/inflight"},
	"broker/selector": {"broker/selector", "broker/pattern"},
	"broker/topology": {"broker/queue", "broker/policy", "broker/level", "broker/selector"},
	"broker/routing":  {"broker/topology", "broker/queue", "broker/selector", "broker/internal/jmstopic"},
	"broker/policy":   {"broker/queue", "broker/pattern", "broker/level"},
	"broker/listener": {"broker/listener", "broker/auth", "broker/stats", "broker/tlsfiles"},
	"broker/format10": {"broker/queue", "broker/wire", "broker/wire10"},
	"broker/filter":   {"broker/format10", "broker/queue", "broker/selector", "broker/wire", "broker/wire10"},
	"broker/leader":   {"broker/internal/seqmap", "broker/internal/streamentry", "broker/filter", "broker/message", "broker/queue", "broker/stats"},
	"broker/mqttstate": {
		"broker/level", "broker/mqttstate", "broker/queue", "broker/topicfilter",
	},
	"broker/topicfilter":        {},
	"broker/internal/linkscope": {"broker/topology"},
	"broker/workerstate":        {"broker/level", "broker/topology"},
	"broker/worker":             {"broker/events", "broker/internal/linkscope", "broker/level", "broker/metrics", "broker/policy", "broker/topology", "broker/workerstate"},
	"broker/transient": {
		"broker/queue", "broker/leader", "broker/transient",
	},
	"broker/federation":             {"broker/amqpclient", "broker/forward", "broker/internal/linkscope", "broker/level", "broker/pattern", "broker/policy", "broker/queue", "broker/topology", "broker/wire", "broker/worker"},
	"broker/forward":                {"broker/amqpclient", "broker/wire", "broker/wire10"},
	"broker/shovel":                 {"broker/amqpclient", "broker/format10", "broker/forward", "broker/internal/arguments", "broker/internal/linkscope", "broker/internal/origin", "broker/level", "broker/policy", "broker/queue", "broker/topology", "broker/wire", "broker/wire10", "broker/worker"},
	"broker/management/spec":        {"broker/auth", "broker/federation", "broker/internal/arguments", "broker/pattern", "broker/policy", "broker/shovel", "broker/topology"},
	"broker/management/audit":       {"broker/auth", "broker/policy", "broker/topology"},
	"broker/management/definitions": {"broker/auth", "broker/internal/arguments", "broker/internal/jmstopic", "broker/level", "broker/management/audit", "broker/management/spec", "broker/policy", "broker/topology"},

	"broker/internal/jmstopic":  {"broker/filter", "broker/queue", "broker/topology"},
	"internal/broker/setting":   {"broker/level", "broker/queue"},
	"internal/broker/typed":     {"broker/wire10"},
	"broker/internal/arguments": {"broker/level", "broker/policy", "broker/queue", "broker/topology"},

	"broker/protocol/xmpp/stanza": {},
	"broker/protocol/xmpp": {
		"broker/protocol/xmpp", "broker/protocol/socket", "broker/core", "broker/message",
		"broker/auth", "broker/confirm", "broker/leader", "broker/queue", "broker/tlsfiles/tlstest", "broker/topology", "broker/wire",
	},

	"broker/protocol/stomp/frame": {},
	"broker/protocol/stomp": {
		"broker/protocol/stomp", "broker/protocol/socket", "broker/core", "broker/internal/arguments", "broker/listener", "broker/message",
		"broker/auth", "broker/confirm", "broker/leader", "broker/queue", "broker/tlsfiles/tlstest", "broker/topology", "broker/wire",
	},

	"broker":                       {"broker", "internal/health", "internal/inflight", "internal/linkfault", "internal/moveplan", "internal/broker/removal", "internal/standby", "internal/broker/standby", "internal/stream", "internal/broker/stream"},
	"cluster/log":                  {"cluster/log", "cluster/tick"},
	"cluster/tick":                 {},
	"cluster/security":             {"broker/tlsfiles"},
	"cluster/membership":           {"cluster/membership", "cluster/security", "cluster/tick", "broker/tlsfiles"},
	"cluster/placement":            {},
	"cluster/internal/objectcache": {"cluster/internal/streamfile", "cluster/log", "broker/queue"},
	"cluster/internal/streamarchive": {
		"cluster/internal/dataloss", "cluster/internal/objectcache", "cluster/internal/streamfile", "cluster/log", "cluster/peer", "cluster/security", "proto",
		"cluster/internal/streamarchive/internal", "broker/leader", "broker/level", "broker/queue", "internal/health",
	},
	"cluster": {
		"internal/health",
		"cluster", "proto", "broker/topology", "broker/queue", "broker/policy", "broker/auth", "broker/confirm", "broker/events", "broker/filter", "broker/leader", "broker/level", "broker/stats", "broker/metrics", "broker/backup", "broker/mqttstate", "broker/quota", "broker/workerstate",
		"internal/inflight", "internal/nodepb", "internal/standby", "internal/broker/standby",
	},
	"internal/standby":                   {"internal/standby"},
	"internal/broker/standby":            {"internal/standby", "internal/broker/standby", "broker/queue"},
	"internal/broker/consume":            {"broker/leader", "broker/queue"},
	"internal/broker/queuelog":           {"broker/queue", "internal/optional"},
	"internal/broker/optional/grants":    {"broker/auth"},
	"internal/broker/optional/simulator": {"broker/topology"},
	"internal/broker/optional/tunnel":    {"broker/auth"},
	"internal/standby/pair":              {},
	"internal/nodepb":                    {"proto"},
	"internal":                           {"internal"},
	"internal/broker/removal":            {"broker/format10", "broker/level", "broker/queue", "broker/topology", "broker/wire", "broker/wire10"},
	"internal/statefields":               {"broker/queue", "broker/topology", "cluster/meta"},
	"internal/stream/frame":              {},
	"internal/broker/stream/client":      {"broker/amqpclient", "broker/tlsfiles/tlstest", "internal/stream/frame"},
	"cmd/datadir":                        {"cmd/internal/atomicfile", "cluster/log", "cluster/group", "cluster/meta"},
	"cmd/node/internal/standby/groups":   {"cluster", "broker", "internal", "proto"},
	"cmd/process":                        {},
	"cmd":                                {"cmd", "cluster", "broker", "internal"},
	"test":                               {"test", "cmd", "cluster", "broker", "internal"},
}

// alsoInTests lists extra imports allowed in _test.go files, so that an engine can be tested with a real log.
var alsoInTests = []string{
	"broker/transient", "broker/policy", "broker/quota", "broker/wire", "broker/wire10",
	"cluster/internal/testkit", "cluster/peer/memconn", "cluster/membership/memnet", "cluster/log", "internal/statefields", "internal/testtier", "proto", "test",
}

func TestImportsGoOneWay(t *testing.T) {
	root, err := filepath.Abs("../..")
	if err != nil {
		t.Fatal(err)
	}
	files := 0
	err = filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		rel, _ := filepath.Rel(root, path)
		if d.IsDir() {
			if name := d.Name(); rel != "." && (strings.HasPrefix(name, ".") || rel == "bin" || name == "tools" || name == "testdata" || name == "node_modules") {
				return filepath.SkipDir
			}
			return nil
		}
		if strings.HasSuffix(path, ".go") {
			files++
			checkFile(t, rel, path)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	if files < 50 {
		t.Fatalf("only %d Go files seen under %s", files, root)
	}
}

func checkFile(t *testing.T, rel, path string) {
	t.Helper()
	pkg := filepath.ToSlash(filepath.Dir(rel))
	allowed, ok := rule(pkg)
	if !ok {
		t.Errorf("%s: no rule for package %s", rel, pkg)
		return
	}
	f, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.ImportsOnly)
	if err != nil {
		t.Errorf("%s: %v", rel, err)
		return
	}
	if strings.HasSuffix(rel, "_test.go") {
		allowed = slices.Concat(allowed, alsoInTests, []string{pkg})
	}
	for _, spec := range f.Imports {
		imported, err := strconv.Unquote(spec.Path.Value)
		if err != nil {
			t.Errorf("%s: %v", rel, err)
			continue
		}
		ours, found := strings.CutPrefix(imported, module)
		if why := layeringError(pkg, ours); found && why != "" && !strings.HasSuffix(rel, "_test.go") {
			t.Errorf("%s imports %s: %s", rel, ours, why)
		}
		if found && !slices.ContainsFunc(allowed, func(a string) bool { return under(ours, a) }) {
			t.Errorf("%s imports %s: %s may import only %v", rel, ours, pkg, allowed)
		}
	}
}

// rule returns the allowed imports of pkg: the mayImport entry with the longest matching prefix, that prefix's
// internal packages, the memory budget, admission control, the reader of typed values, the record of refusals, and the backoff,
// objectstore, varint and wait packages.
func rule(pkg string) (allowed []string, ok bool) {
	for p := pkg; p != "."; p = filepath.Dir(p) {
		if allowed, ok = mayImport[p]; ok {
			shared := []string{
				"internal/wait", "internal/backoff", "internal/unresponsive", "internal/varint", "internal/lineage", "internal/ordered", "internal/budget", "internal/broker/typed", "internal/objectstore", "internal/certs",
				"internal/errcode", "internal/remedy", "internal/broker/setting", "internal/hostaddr", "internal/linkfault", "internal/tcpsock",
				"internal/defaults", "internal/plural", "internal/stabletext", "internal/xmaps", "internal/xslices",
				"internal/optional", "internal/broker/optional", "internal/revert", "internal/dryrun", "internal/broker/consume", "internal/broker/queuelog",
				"broker/internal/admission", "broker/internal/refusal",
			}
			return slices.Concat(allowed, []string{p + "/internal"}, shared), true
		}
	}
	return nil, false
}

func under(pkg, parent string) bool {
	return pkg == parent || strings.HasPrefix(pkg, parent+"/")
}

// Pure packages use no sockets, files, contexts, logging or randomness.
func TestPurePackages(t *testing.T) {
	pure := []string{"internal/backoff", "internal/errcode", "internal/remedy", "internal/broker/setting", "broker/backup", "broker/filter", "broker/format10", "broker/internal/arguments", "broker/internal/jmstopic", "internal/broker/typed", "broker/selector", "broker/selector/jms", "broker/selector/sql", "broker/wire", "broker/wire10", "broker/queue", "broker/topology", "broker/routing", "broker/policy", "broker/pattern", "broker/topicfilter", "broker/workerstate", "broker/protocol/stomp/frame", "internal/stream/frame", "broker/protocol/xmpp/stanza", "cluster/placement", "cmd/node/internal/balancing/plan", "cluster/internal/dataloss", "cmd/conf", "internal/health", "internal/standby/pair", "internal/varint", "internal/lineage", "internal/ordered", "internal/plural", "internal/stabletext", "internal/xmaps", "internal/xslices"}
	for _, name := range []string{"archive", "dedupid", "entryinfo", "flow", "gaps", "ident", "jobids", "keymap", "restoring", "retained", "tracking", "wirechunk"} {
		pure = append(pure, "broker/queue/internal/"+name)
	}
	forbidden := []string{"net", "os", "context", "log/slog", "math/rand", "syscall"}
	for _, pkg := range pure {
		files, err := filepath.Glob(filepath.Join("../..", pkg, "*.go"))
		if err != nil {
			t.Fatal(err)
		}
		for _, path := range files {
			if strings.HasSuffix(path, "_test.go") {
				continue
			}
			f, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.ImportsOnly)
			if err != nil {
				t.Fatal(err)
			}
			for _, spec := range f.Imports {
				imported, _ := strconv.Unquote(spec.Path.Value)
				if slices.Contains(forbidden, imported) {
					t.Errorf("%s imports %s: the package is pure", path, imported)
				}
			}
		}
	}
}
