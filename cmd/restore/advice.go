package restore

import (
	"fmt"
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/restore"
	"github.com/warrenmq/warren/internal/remedy"
)

// advise attaches to err the warrenctl commands that run the restore once with each of the given options.
func advise(err error, runs ...Options) error {
	if runs[0].File == "" {
		return err
	}
	condition, commands := "", []remedy.Command(nil)
	for _, o := range runs {
		if o.Overwrite || o.KeepDefinitions || o.AcceptLoss {
			condition = remedy.Intended // also for the later runs, which depend on this one
		}
		if o.Overwrite && commands == nil {
			commands = append(commands, remedy.Run(condition, "backup FILE"))
		}
		c := remedy.Run(condition, "restore %s", o.File)
		flags := [][]string{{"--vhost", o.VHost}, {"--queue", o.Queue}, {"--overwrite"}, {"--keep-definitions"}, {"--accept-loss"}}
		for i, given := range []bool{o.VHost != "", o.Queue != "", o.Overwrite, o.KeepDefinitions, o.AcceptLoss} {
			if given {
				c.Args = append(c.Args, flags[i]...)
			}
		}
		commands = append(commands, c)
	}
	return remedy.With(err, commands...)
}

func (r *run) occupied() []restore.Queue {
	return slices.DeleteFunc(slices.Clone(r.queues), func(q restore.Queue) bool { return r.status[q.Name].State != restore.Occupied })
}

// adviseResuming describes how to complete the restore. A queue with other messages would be a conflict for the next run, as is a stream
// whose first offset a client has taken before the "begin" step. Only such queues are overwritten, because the others may have new messages.
func (r *run) adviseResuming(err error) error {
	const warning = "That deletes their current messages, which may be the last copy, so consume or back up any that you need first."
	resume, runs, names := r.Options, []Options(nil), []string(nil)
	resume.Overwrite = r.Overwrite && !r.begun
	for _, q := range r.occupied() {
		one := r.Options
		one.VHost, one.Queue, one.Overwrite = q.VHost, q.Name.Name, true
		runs, names = append(runs, one), append(names, fmt.Sprintf("%v, which %s", q.Name, r.status[q.Name].Reason))
		resume.Overwrite = resume.Overwrite || q.Exchange // --queue cannot select an exchange
	}
	r.result.Advice = "To continue, run the command again without --overwrite. No message is restored twice."
	switch {
	case r.result.Appended:
		runs, resume = nil, r.Options
	case resume.Overwrite:
		runs, r.result.Advice = nil, "To continue, stop the publishers of the selected queues, and run the command with --overwrite. "+warning
	case runs != nil:
		r.result.Advice = fmt.Sprintf("Clients have used some queues before their restore began. First stop their publishers, and run the command with "+
			"--overwrite, --vhost and --queue for each of these: %s.\n%s\n%s", strings.Join(names, "; "), warning, r.result.Advice)
	}
	return advise(err, append(runs, resume)...)
}
