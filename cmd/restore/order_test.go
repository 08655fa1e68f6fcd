package restore

import (
	"fmt"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/restore"
)

func TestTargetQueuesAreLoadedBeforeQueuesThatForwardToThem(t *testing.T) {
	sendsTo := func(name, target, more string) string {
		return fmt.Sprintf(`{"vhost": "v", "name": %q, "arguments": {"x-dead-letter-exchange": "", "x-dead-letter-routing-key": %q%s}},`, name, target, more)
	}
	saved, err := parseExport([]byte(`{"queues": [` +
		sendsTo("a", "b", "") + sendsTo("b", "c", "") + sendsTo("work", "retry", "") + sendsTo("retry", "work", `, "x-message-ttl": 5`) +
		`{"vhost": "v", "name": "c"}],
		"exchanges": [{"vhost": "v", "name": "delayed", "type": "x-delayed-message", "arguments": {"x-delayed-type": "fanout"}}],
		"bindings": [{"vhost": "v", "source": "delayed", "destination": "c", "destination_type": "queue"}]}`))
	if err != nil {
		t.Fatal(err)
	}
	for filled, want := range map[string]string{
		"a b c":      "[[c] [b] [a]]",
		"a c":        "[[c] [a]]",
		"delayed c":  "[[c] [delayed]]",
		"work retry": "[[work] [retry]]",
		"retry work": "[[work] [retry]]",
	} {
		var queues []restore.Queue
		for name := range strings.FieldsSeq(filled) {
			queues = append(queues, restore.Queue{Name: restore.Name{VHost: "v", Name: name, Exchange: name == "delayed"}, Messages: 1})
		}
		var got [][]string
		for _, pass := range loadPasses(newModel(saved.definitions), queues) {
			var names []string
			for _, q := range pass {
				names = append(names, q.Name.Name)
			}
			if names != nil {
				got = append(got, names)
			}
		}
		if fmt.Sprint(got) != want {
			t.Errorf("with messages in %s, the passes are %v, want %s", filled, got, want)
		}
	}
}
