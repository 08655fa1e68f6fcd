package management

import (
	"flag"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
)

var writeDocs = flag.Bool("docs", false, "write docs/http-api.md")

func TestTheReferenceHasAllRoutesAndNoOthers(t *testing.T) {
	s := newWorld(t).server
	left := maps.Clone(words)
	for _, r := range s.served {
		key := r.method + " " + r.pattern
		if left[key] == "" && deprecatedRoutes[key] == "" {
			t.Errorf("reference.txt lacks %q", key)
		}
		delete(left, key)
	}
	for _, r := range slices.Sorted(maps.Keys(left)) {
		t.Errorf("reference.txt has %q, which is not served", r)
	}
	const file = "../../docs/http-api.md"
	if *writeDocs {
		if err := os.WriteFile(file, []byte(document(s)), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if b, err := os.ReadFile(file); err != nil || string(b) != document(s) {
		t.Errorf("%s is not what the code says: go test ./broker/management -run Reference -docs (%v)", file, err)
	}
}

// document writes docs/http-api.md.
func document(s *Server) string {
	needs := make(map[string]right)
	for _, r := range s.served {
		needs[r.method+" "+r.pattern] = r.need
	}
	var b strings.Builder
	b.WriteString(documentHead)
	for line := range strings.Lines(reference) {
		line = strings.TrimSpace(line)
		if title, ok := strings.CutPrefix(line, "# "); ok {
			fmt.Fprintf(&b, "\n## %s\n\n| | | who |\n|---|---|---|\n", title)
		} else if r, text, ok := strings.Cut(line, ": "); ok {
			fmt.Fprintf(&b, "| `%s` | %s | %s |\n", r, text, who(needs[r]))
		}
	}
	return b.String()
}

const documentHead = `# The HTTP API

Generated from broker/management/reference.txt; a test compares them.

RabbitMQ's management API, with its bodies and answers, on port 15672 of every node and for the whole cluster. What is Warren's own is under ` + "`/api/warren`" + `.
Programs find all of it in ` + "`/api/warren/openapi.json`" + `, with every parameter, body and answer: clients can be generated from that.

` + "```sh" + `
curl -fs -u guest:guest 'localhost:15672/api/queues/%2F?columns=name,messages&sort=messages&sort_reverse=true&page=1&page_size=10'
` + "```" + `

- Names in paths are percent-encoded: the virtual host ` + "`/` is `%2F`" + `.
- Lists take ` + "`columns`, `sort`, `sort_reverse`, `page`, `page_size` (100, at most 500), `name` and `use_regex`" + `; the last three count with ` + "`page`" + ` alone.
- A page of queues costs what it shows, however many there are: only its queues are described. The order of the names is kept, and mended once after queues
  have come or gone. Another order, or a filter, looks at one value of each queue when it is first asked for. The node that was asked then keeps it
  until a minute after its last use (16 orders at most, some 10 MB each for 100,000 queues), and any page of it, rising or falling, costs that page and the
  queues that have changed since. It is that of the moment of the request; the figures of its page are read a moment later. All queues are looked at again when an eighth of them has changed; those of a group when it has another
  leader, or after 65,536 changes; and for an order by what is no figure, when a policy or a queue's arguments have changed, or the nodes that it goes by, or an owner turns up that was not found.
- For the order by ` + "`head_message_timestamp`" + ` the look at a queue is a read of its first message, unless that was read lately: a page waits for
  the disk where many are new and not in memory (0.4 to 0.6 s, once, for 100,000 messages of 1 KB in as many entries of the log), and is refused with 503 if that takes more than 10 s; the next request goes on from there. Queues without a timestamp come last in a rising order, and first in a falling one.
  For one by averages of samples (` + "`avg`, `avg_rate`" + `), each step of the samples is a change of the queues that have moved in their time.
- Rates and samples: ` + "`msg_rates_age` and `msg_rates_incr`, `lengths_age` and `lengths_incr`, `data_rates_age` and `data_rates_incr`" + `, in seconds.
- What is refused is answered with ` + "`{\"error\": ..., \"reason\": ...}`" + `: 400 for what cannot be understood, 401 for who may not, 404 for what is not there,
  503 for what this node cannot know or do now.
- Who may, in the last column, is a tag of the user, or more than it: ` + "`management`, `policymaker`, `monitoring`, `administrator`" + `. Beside it a path with a virtual host
  needs access to that, and reading, writing or declaring needs the same permissions as over AMQP. Four health checks are all that is for anyone.
- Before a change of users, permissions or other definitions, and before an export, the node catches up with the cluster and looks at the caller's rights once more.
  Without a majority the change is refused with 503, and the export has what the node knows. All other requests go by what the node has heard so far: one that is cut off knows nothing of rights that were taken away since.
`

// who is the least tag that a right needs.
func who(r right) string {
	switch r {
	case anyone:
		return "anyone"
	case policymaker:
		return "policymaker"
	case monitor:
		return "monitoring"
	case administrator:
		return "administrator"
	case owner:
		return "the user; monitoring"
	}
	return "management"
}
