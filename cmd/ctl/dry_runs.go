package ctl

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"

	"github.com/warrenmq/warren/cmd/control"
)

// previewsOperations reports whether the node documents dry_run and through for an operation on messages. An older node may ignore them,
// and change the messages.
func previewsOperations(c *call) (bool, error) {
	var api struct{ Paths map[string]json.RawMessage }
	if err := c.node.Get(c.ctx, control.Path("warren", "openapi.json"), &api); err != nil && !isNotFound(err) {
		return false, err
	}
	return bytes.Contains(api.Paths["/api/warren/queues/{vhost}/{queue}/messages/delete"], []byte(`"dry_run"`)), nil
}

// previewOnOlderNode counts the selected messages from their list, examining at most total.
func previewOnOlderNode(c *call, what, queue string, s selection, total int) (sum operated, err error) {
	s.withoutPayloads = true
	s.numbers = slices.Compact(slices.Sorted(slices.Values(s.numbers)))
	err = browseMessages(c, queue, s, pageMessages, func(m row) bool {
		properties, _ := m["properties"].(map[string]any)
		headers, _ := properties["headers"].(map[string]any)
		switch {
		case m["state"] == "unacknowledged":
			sum.Held++
		case what == "requeue" && !s.dead && !s.delayed && headers["x-death"] == nil:
			sum.Failed, sum.Reason = sum.Failed+1, "not moved: the message was never dead-lettered"
		default:
			sum.Done++
		}
		return sum.Done+sum.Held+sum.Failed < uint64(total)
	})
	return sum, err
}

// printPreview prints the result of an operation's dry run. It fails if the operation would.
func printPreview(c *call, what string, sum operated) error {
	text := what + " " + messageCount(sum.Done)
	if sum.Warning != "" {
		c.out.warn(sum.Warning)
	}
	if sum.Failed > 0 {
		return &failure{code: exitUnavailable, text: fmt.Sprintf("Would %s, but fail to %s %d: %s", text, what, sum.Failed, sum.Reason)}
	}
	if sum.Held > 0 {
		text += fmt.Sprintf(" and skip %d unacknowledged", sum.Held)
	}
	return c.wouldDo(text, row{"selected": sum.Done, "done": 0, "unacknowledged": sum.Held, "held": sum.Held}) // "held" is the deprecated name of "unacknowledged"
}

// requireOpen returns the refusal that a standby or a fenced cluster would answer a change with.
func requireOpen(c *call) error {
	var overview struct {
		Reason string `json:"closed_reason"`
	}
	if err := c.node.Get(c.ctx, control.Path("overview")+"?columns=closed_reason", &overview); err != nil {
		return err
	}
	if overview.Reason != "" {
		return &control.Refusal{Code: http.StatusConflict, Reason: overview.Reason}
	}
	return nil
}

// checkPurge makes the checks of a purge, for its dry run.
func checkPurge(c *call, name string, q *queueCounts) error {
	if err := requireOpen(c); err != nil {
		return err
	}
	if _, err := fetchMessages(c, name, &selection{}, 0, 0); err != nil { // listing needs the same permission
		return err
	}
	if q.Type == "stream" {
		return &control.Refusal{Code: http.StatusBadRequest, Reason: "a stream cannot be purged; delete it, or limit it with max-age or max-length-bytes"}
	}
	return nil
}

// checkVHostDeletion makes the checks of delete_vhost, for its dry run.
func checkVHostDeletion(c *call, name string) error {
	if err := requireOpen(c); err != nil {
		return err
	}
	var v struct {
		Protected bool `json:"protected_from_deletion"`
	}
	if err := c.node.Get(c.ctx, control.Path("vhosts", name), &v); err != nil {
		return orMissing(err, noVHost(name))
	}
	if v.Protected {
		return &control.Refusal{Code: http.StatusPreconditionFailed, Reason: fmt.Sprintf("Refusing to delete virtual host '%s' because it is protected from deletion", name)}
	}
	return nil
}

// alsoDeleted describes the messages that are deleted with a queue's contents, but that its count of messages leaves out.
func alsoDeleted(scheduled, deadLetters uint64) (text string) {
	if scheduled > 0 {
		text += fmt.Sprintf(", and %d scheduled", scheduled)
	}
	if deadLetters > 0 {
		text += fmt.Sprintf(", and %d pending dead letter(s)", deadLetters)
	}
	return text
}
