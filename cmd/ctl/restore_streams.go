package ctl

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/warrenmq/warren/broker/backup"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cmd/control"
	"github.com/warrenmq/warren/cmd/ctl/internal/streamplan"
	"github.com/warrenmq/warren/cmd/restore"
	"github.com/warrenmq/warren/internal/objectstore/manifest"
	"github.com/warrenmq/warren/internal/objectstore/s3"
)

// streamBucket reads the streams in a bucket. It is made by openStreamBucket.
type streamBucket struct {
	manifests func(ctx context.Context, cluster string) ([]manifest.Entry, error)
	scan      func(ctx context.Context, e manifest.Entry, progress func(done, all int64)) (manifest.Report, backupMaker, error)
}

type backupMaker func(ctx context.Context, definitions []byte) (io.ReadSeekCloser, *backup.Summary)

func restoreStreamsCommand() *command {
	var store storeOptions
	var selection streamplan.Selection
	var acceptLoss, skipUnreadable bool
	return &command{
		use:     "restore_streams <s3://bucket/prefix> [--cluster-id <id>] [--vhost <vhost> [--stream <stream>]] [--accept-loss] [--skip-unreadable]",
		minArgs: 1, maxArgs: 1, section: streams, tools: inCtl, defaultTimeout: year, allVHosts: true,
		short: "Restores the remote messages of a lost cluster's tiered streams from its bucket",
		long: "The URL is the lost cluster's object_store. This tool reads the bucket itself, with the credentials from the usual AWS variables " +
			"and files, and changes nothing there. The messages keep their offsets and timestamps. The offsets of new messages jump by 2^44.\n\n" +
			"The command verifies a stream's objects before it restores the stream. --dry-run stops there. It lists the offsets that are missing " +
			"or corrupt and the streams that have no manifest, restores all else, and then exits with 65. " +
			"If it is interrupted, run it again. It continues where it stopped.\n\n" +
			"An existing stream must be unused. A missing one is declared with its former arguments, and gets a policy with its former limits, " +
			"which any other policy overrides. If a stricter limit than the former one would remove restored messages, the stream needs --accept-loss.",
		flags: func(f *pflag.FlagSet) {
			f.StringVar(&selection.Cluster, "cluster-id", "", "ID of the lost cluster, if the bucket has the streams of several")
			f.StringVar(&selection.Stream, "stream", "", "restore only this stream")
			f.BoolVar(&acceptLoss, "accept-loss", false, "restore a stream even if a stricter limit in this cluster removes some of its messages")
			f.BoolVar(&skipUnreadable, "skip-unreadable", false, "skip the offsets of an object that the store fails to return while it returns others")
			store.flags(f)
		},
		run: func(c *call, args []string) error {
			if c.changed("vhost") || c.changed("stream") {
				selection.VHost = c.vhost
			}
			bucket, err := store.openStreams(c, args[0], skipUnreadable)
			if err != nil {
				return err
			}
			c.out.banner("Looking for tiered streams in %s ...", args[0])
			return restoreStreams(c, bucket, selection, acceptLoss)
		},
	}
}

func (o *storeOptions) openStreams(c *call, url string, skipUnreadable bool) (streamBucket, error) {
	cfg, err := o.config(c, "")
	if err != nil {
		return streamBucket{}, err
	}
	cfg.URL = url
	store, err := s3.Open(cfg)
	if err != nil {
		return streamBucket{}, misuse(err.Error())
	}
	return openStreamBucket(store, skipUnreadable)
}

type streamOutcome struct {
	streamplan.Outcome
	code int // the exit code, if the stream is not complete
}

func restoreStreams(c *call, bucket streamBucket, selection streamplan.Selection, acceptLoss bool) error {
	var existing streamplan.Existing
	if err := c.node.Get(c.ctx, control.Path("definitions"), &existing); err != nil {
		return err
	}
	var status control.Status
	if err := c.node.Get(c.ctx, control.Path("warren", "status"), &status); err != nil {
		return err
	}
	selection.Target = status.ClusterID
	entries, err := bucket.manifests(c.ctx, selection.Cluster)
	if f := storeFailure(err); f != nil && c.ctx.Err() == nil {
		f.text = "Could not read the bucket: " + f.text
		return f
	}
	if err == nil {
		entries, err = selection.Choose(entries, c.out.warn)
	}
	if c.ctx.Err() != nil {
		return c.ctx.Err()
	} else if err != nil {
		return &failure{code: exitData, text: fmt.Sprintf("Nothing was restored, because %v.", err)}
	}
	var outcomes []streamOutcome
	for _, e := range entries {
		o := streamOutcome{Outcome: streamplan.Outcome{VHost: e.VHost, Name: e.Name, Manifest: e.Key()}}
		if err = e.Err; err == nil {
			err = o.restore(c, bucket, e, &existing, acceptLoss)
		}
		if o.finish(c, err); o.code == exitInterrupted {
			return reportStreams(c, append(outcomes, o))
		}
		outcomes = append(outcomes, o)
	}
	return reportStreams(c, outcomes)
}

func (o *streamOutcome) restore(c *call, bucket streamBucket, e manifest.Entry, existing *streamplan.Existing, acceptLoss bool) error {
	progress := restoreProgress{out: &c.out, terminal: isTerminal(c.out.stderr)}
	defer progress.clear()
	report, makeBackup, err := bucket.scan(c.ctx, e, func(done, all int64) {
		progress.size = all
		progress.show(fmt.Sprintf("verifying %q", e.Name), done)
	})
	if o.Report = report; err != nil {
		if errors.Is(err, manifest.ErrUnreadable) {
			o.Advise(e.Cluster, acceptLoss, true)
		}
		return err
	} else if report.Messages == 0 {
		return errors.New("it has no intact message")
	}
	definitions, err := existing.Definitions(&e.Manifest)
	if err != nil {
		return err
	}
	file, summary := makeBackup(c.ctx, definitions)
	defer file.Close()
	opts := restore.Options{
		DryRun: c.dryRun, KeepDefinitions: true, Verified: summary,
		Warn: func(text string) { progress.clear(); c.out.warn(text) },
		Progress: func(phase string, at int64) {
			progress.show(fmt.Sprintf("%s %q", phase, e.Name), min(at, progress.size))
		},
	}
	opts.CheckLimits = func(target queue.Settings) error {
		if loss := streamplan.Loss(e.Settings, target, &report, time.Now()); loss != "" && acceptLoss {
			opts.Warn(fmt.Sprintf("stream %q in virtual host %q: %s", e.Name, e.VHost, loss))
		} else if loss != "" {
			o.Advise(e.Cluster, true, c.changed("skip-unreadable"))
			return errors.New(loss + "; raise the limit, or pass --accept-loss")
		}
		return nil
	}
	opts.User, _ = c.node.Login()
	result, err := restore.Run(c.ctx, c.node.Client, file, opts)
	if errors.Is(err, restore.ErrIncomplete) {
		reasons := result.Failures
		for _, q := range result.Incomplete {
			reasons = append(reasons, strings.TrimSpace(fmt.Sprintf("it has %d of its messages %s", q.Loaded, q.Reason)))
		}
		return fmt.Errorf("%w: %s", err, strings.Join(reasons, "; "))
	} else if err != nil {
		return err
	}
	o.Restored, o.Earlier = true, result.Skipped > 0
	existing.AddVHost(e.VHost)
	return nil
}

func (o *streamOutcome) finish(c *call, err error) {
	_, conflict := errors.AsType[*restore.ConflictError](err)
	f := storeFailure(err)
	switch {
	case err == nil && len(o.Gaps) == 0:
	case err == nil:
		o.code = exitData
	case c.ctx.Err() != nil:
		o.code, o.Error = exitInterrupted, "the command was interrupted"
	case conflict:
		o.code, o.Error = exitSoftware, err.Error()+"; delete that queue, or restore into another cluster"
	case f != nil && errors.Is(err, manifest.ErrUnreadable):
		o.code, o.Error = f.code, err.Error()+"; make the object readable, or pass --skip-unreadable to restore the stream without its messages"
	case f != nil:
		o.code, o.Error = f.code, err.Error()
	case o.Messages == 0:
		o.code, o.Error = exitData, err.Error()
	default:
		o.code, o.Error = exitUnavailable, err.Error()
	}
}

func (o *streamOutcome) text(dryRun bool) string {
	text, details := o.Describe(dryRun)
	if len(details) > 0 {
		text += bullets(details)
	}
	return text
}

// reportStreams exits with the code of the last stream that failed, or else with that of a stream that has gaps.
func reportStreams(c *call, outcomes []streamOutcome) error {
	var lines []string
	code := 0
	for _, o := range outcomes {
		if lines = append(lines, o.text(c.dryRun)); !o.Restored || code == 0 {
			code = o.code
		}
	}
	result := map[string]any{"result": "ok", "dry_run": c.dryRun, "streams": outcomes}
	if code == 0 {
		if c.out.terse() && !c.out.machineReadable() {
			return nil
		}
		return c.out.print(strings.Join(lines, "\n"), result)
	}
	message := "Some messages are missing, corrupt or unreadable."
	if slices.ContainsFunc(outcomes, func(o streamOutcome) bool { return !o.Restored }) {
		message = "Some streams are not restored. To continue, run the command again. No message is restored twice."
	}
	result["result"], result["message"] = "error", message
	return &failure{code: code, text: message + "\n" + strings.Join(lines, "\n"), json: result}
}
