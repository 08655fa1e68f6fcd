package ctl

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/warrenmq/warren/cmd/control"
	"github.com/warrenmq/warren/internal/dryrun"
	"github.com/warrenmq/warren/internal/plural"
	"github.com/warrenmq/warren/internal/xslices"
)

const policyPreviewHelp = "With --dry-run, the node checks the policy and changes nothing. It shows the queues and exchanges that the policy " +
	"would apply to, the policies that it would displace, and the messages that it would remove at once or later."

// policyPreview holds the parts of a node's preview that are printed as text.
type policyPreview struct {
	Applies                               policyTargets
	Merged, Displaced, Outranked, Skipped []struct {
		Detail string
		policyTargets
	}
	Unlisted        int
	Removal         struct{ Summary, Unchecked string }
	Removals        []struct{ Queue, Exchange, Setting, Detail string }
	OfferInherit    bool `json:"offer_inherit"`
	RemovalsOmitted int  `json:"removals_omitted"`
	Warnings        []string
}

type policyTargets struct {
	Queues, Exchanges struct {
		Count int
		Names []string
	}
}

// previewPolicy serves --dry-run. It returns false without that option, and for a node that has no previews. The caller then goes on with its
// request, which a dry run only prints.
func previewPolicy(c *call, path string, body any) (previewed bool, err error) {
	if !c.dryRun {
		return false, nil
	}
	var raw json.RawMessage
	err = c.node.Post(dryrun.ReadOnly(c.ctx), path, body, &raw)
	if isNotFound(err) && isNotFound(probeRelease(c)) {
		c.out.warn("this node is too old to preview a policy, so the change was not checked and its effect is unknown; upgrade the node")
		return false, nil
	}
	if err != nil {
		return true, err
	}
	var p policyPreview
	if err := json.Unmarshal(raw, &p); err != nil {
		return true, fmt.Errorf("invalid preview from the node: %w", err)
	}
	warnEach(c.out.warn, p.Warnings)
	text := p.text(strings.HasSuffix(path, "/preview"))
	return true, c.printWithNode(text, row{"result": "ok", "dry_run": true, "message": p.Removal.Summary, "preview": raw})
}

// probeRelease fails with 404 if the node runs release 0.4.0 or earlier. It requests a later route that names no object.
func probeRelease(c *call) error {
	return c.node.Get(c.ctx, control.Path("warren", "queue-settings"), new(json.RawMessage))
}

func (p *policyPreview) text(sets bool) string {
	var b strings.Builder
	if p.Applies.Queues.Count+p.Applies.Exchanges.Count > 0 {
		p.Applies.write(&b, "Would apply to")
	} else if sets {
		b.WriteString("Would apply to no existing queue or exchange.\n")
	}
	for _, g := range slices.Concat(p.Merged, p.Displaced, p.Outranked, p.Skipped) {
		g.write(&b, g.Detail)
	}
	if p.Unlisted > 0 {
		fmt.Fprintf(&b, "Other policies are displaced or win for %d more queues and exchanges.\n", p.Unlisted)
	}
	if p.OfferInherit {
		b.WriteString(`To keep the displaced keys, add "inherit": true to the definition.` + "\n")
	}
	b.WriteString(p.Removal.Summary + "\n")
	for _, r := range p.Removals {
		fmt.Fprintf(&b, " * %q (%s): %s.\n", r.Queue+r.Exchange, r.Setting, r.Detail)
	}
	if p.RemovalsOmitted > 0 {
		fmt.Fprintf(&b, " * and %d more\n", p.RemovalsOmitted)
	}
	b.WriteString(cmp.Or(p.Removal.Unchecked, "Not checked: later removals, which this node's release does not predict.") + "\n")
	return b.String() + "Dry run: nothing was changed."
}

func (t *policyTargets) write(b *strings.Builder, heading string) {
	b.WriteString(heading + ":\n")
	writeTargetNames(b, "queue", t.Queues.Count, t.Queues.Names)
	writeTargetNames(b, "exchange", t.Exchanges.Count, t.Exchanges.Names)
}

func writeTargetNames(b *strings.Builder, noun string, count int, names []string) {
	if count == 0 {
		return
	}
	fmt.Fprintf(b, " * %s: %s", plural.Count(count, noun), strings.Join(xslices.Map(names, strconv.Quote), ", "))
	if more := count - len(names); more > 0 {
		fmt.Fprintf(b, " and %d more", more)
	}
	b.WriteString("\n")
}
