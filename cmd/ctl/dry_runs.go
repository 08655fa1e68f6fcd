package ctl

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/warrenmq/warren/cmd/control"
	"github.com/warrenmq/warren/internal/dryrun"
)

// sendOrPreview sends a request to a route that has the field dry_run, which body must set if preview is set. A preview goes to the path of
// dry runs, so that no release can perform it. Release 0.5.0 checks only the access there and responds without a body, but it knows the field.
func (c *call) sendOrPreview(preview bool, method, path string, body, into any) error {
	if !preview {
		return c.node.Request(c.ctx, method, path, body, into)
	}
	var response json.RawMessage
	err := c.node.Request(dryrun.ReadOnly(c.ctx), method, dryrun.Path(path), body, &response)
	if r, refused := errors.AsType[*control.Refusal](err); refused {
		r.Path = path // for describeMissing
	} else if err == nil && response == nil {
		return c.node.Request(dryrun.ReadOnly(c.ctx), method, path, body, into)
	}
	return cmp.Or(err, json.Unmarshal(response, into))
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
	if len(sum.Destinations) > 0 && c.changed("original-address") {
		text += fmt.Sprintf(" to %q", slices.Sorted(maps.Keys(sum.Destinations)))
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
