package rabbitmqadmin

import (
	"strings"
	"testing"
)

func TestAMistakeGetsAHint(t *testing.T) {
	for line, want := range map[string]string{
		"queue declare --name q":    `Did you mean "rabbitmqadmin queues declare"?`,
		"policy list":               `Did you mean "rabbitmqadmin policies list"?`,
		"declare queues --name q":   `Did you mean "rabbitmqadmin declare queue"?`,
		"health-check local-alarms": `Did you mean "rabbitmqadmin health_check local_alarms"?`,
		"policies update_definition --name p --definition-key overflow --new-value reject-publish": `text needs double quotes, as in '"text"'`,
	} {
		var out strings.Builder
		tool := Tool{Out: &out, Err: &out, Escape: func(s string) string { return s }}
		if code := tool.Run(t.Context(), strings.Fields(line)); code == 0 || !strings.Contains(out.String(), want) {
			t.Errorf("%s: exit code %d, output %q; want %q", line, code, out.String(), want)
		}
	}
}
