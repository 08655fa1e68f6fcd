package ctl

import (
	"bytes"
	"encoding/json"
	"fmt"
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
	c.node.Unchecked("whether the node accepts the request, because it runs an older release")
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
	if what != "delete" && sum.Done > 0 {
		c.node.Unchecked("whether the queues accept the messages; a queue can be full or have no leader")
	}
	if sum.Held > 0 {
		text += fmt.Sprintf(" and skip %d unacknowledged", sum.Held)
	}
	return c.wouldDo(text, row{"selected": sum.Done, "done": 0, "unacknowledged": sum.Held, "held": sum.Held}) // "held" is the deprecated name of "unacknowledged"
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
