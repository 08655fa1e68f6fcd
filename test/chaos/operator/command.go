package operator

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/warrenmq/warren/cmd/ctl"
	"github.com/warrenmq/warren/internal/remedy"
)

const (
	commandSeconds = "20"
	exitUsage      = 64
	exitTimeout    = 75
	// refusalTime tells a refusal from a command that has failed after it began its work. A command that may discard data is
	// refused only if its dry run is refused too.
	refusalTime = 500 * time.Millisecond
	// unfinishedTime is how long a command that has timed out may go on changing a cluster.
	unfinishedTime = time.Minute
)

// result is what a command has printed and returned.
type result struct {
	code     int
	out, err string
}

func (r result) text() string { return r.out + r.err }

// commands returns the commands that an error advises with --formatter json.
func (r result) commands() []remedy.Command {
	var failure struct{ Commands []remedy.Command }
	if lines := strings.Split(strings.TrimSpace(r.err), "\n"); json.Unmarshal([]byte(lines[len(lines)-1]), &failure) != nil {
		return nil
	}
	return failure.Commands
}

// names reports whether the output names a queue.
func (r result) names(queue string) bool { return strings.Contains(r.text(), "'"+queue+"'") }

// allowsLoss reports whether a command has a flag with which it may discard messages.
func allowsLoss(args []string) bool {
	flags := []string{"--force", "--overwrite", "--recopy", "--accept-loss", "--delete-non-durable"}
	return slices.ContainsFunc(args, func(arg string) bool { return slices.Contains(flags, arg) })
}

func (n *node) ctl(ctx context.Context, args ...string) result {
	var out, err bytes.Buffer
	tool := ctl.Tool{Program: "warrenctl", In: strings.NewReader(""), Out: &out, Err: &err}
	code := tool.Run(ctx, slices.Concat(args, []string{"--data", n.Dir(), "--timeout", commandSeconds}))
	return result{code, out.String(), err.String()}
}

// command runs a command on a node, after its dry run. It checks both, and tells the ledger what the command may discard.
func (k *campaign) command(ctx context.Context, c *cluster, n *node, args ...string) (result, error) {
	if n == nil {
		return result{}, nil
	}
	if err := k.observe(ctx); err != nil {
		return result{}, err
	}
	settled, before, survivors := time.Now().After(k.unsettled), n.fingerprint(ctx), c.survivors()
	unchanged := func(what string) error {
		after := n.fingerprint(ctx)
		if !settled || before == "" || after == "" {
			return nil
		}
		if k.stats["checked "+what+"s"]++; after != before {
			return fmt.Errorf("%w: before the %s of %s, %s had %s, and afterward %s", ErrChanged, what, args[0], n.Name(), before, after)
		}
		return nil
	}
	preview := n.ctl(ctx, append(slices.Clone(args), "--dry-run")...)
	if err := unchanged("dry run"); err != nil {
		return preview, err
	}
	began := time.Now()
	r := n.ctl(ctx, args...)
	k.Logf("on %s, exit code %d after %d in the dry run: %s\n%s---\n%s", n.Name(), r.code, preview.code, strings.Join(args, " "), preview.text(), r.text())
	switch {
	case r.code == exitUsage && strings.Contains(r.err, "argument validation") && !strings.Contains(r.err, "is not a member of the cluster"):
		return r, fmt.Errorf("%v is not a valid command: %s", args, r.err)
	case r.code == 0:
		k.stats[args[0]]++
		k.disturb(settleTime)
	case r.code != exitTimeout && (r.code == preview.code || time.Since(began) < refusalTime && !allowsLoss(args)):
		k.stats["refused "+args[0]]++
		return r, unchanged("refusal")
	default:
		k.stats["failed "+args[0]]++
		k.disturb(unfinishedTime)
	}
	return r, k.account(ctx, effect{c: c, n: n, args: args, preview: preview, result: r, survivors: survivors})
}
