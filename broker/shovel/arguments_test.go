package shovel

import (
	"strings"
	"testing"
)

func TestMistypedArgumentsCauseWarnings(t *testing.T) {
	for key, name := range map[string]string{"src-queue-args": "x-mesage-ttl", "dest-queue-args": "x-max-lenght", "src-consumer-args": "x-priorty"} {
		value := map[string]any{"src-uri": "amqp://", "src-queue": "a", "dest-uri": "amqp://", "dest-queue": "b", key: map[string]any{name: int64(1)}}
		d, err := Parse("s", value)
		if err != nil {
			t.Fatal(err)
		}
		if got := strings.Join(d.Warnings, "\n"); !strings.HasPrefix(got, key) || !strings.Contains(got, "did you mean") || d.NewSyntax || len(d.Faults) > 0 {
			t.Errorf("%s: warnings %q, faults %q, new syntax %t", key, got, d.Faults, d.NewSyntax)
		}
	}
}
