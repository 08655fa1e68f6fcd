package ctl

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/warrenmq/warren/broker/backup"
	"github.com/warrenmq/warren/cmd/ctl/internal/discard"
	"github.com/warrenmq/warren/cmd/restore"
	"github.com/warrenmq/warren/internal/remedy"
)

// maxListed is the maximum number of conflicts or incomplete queues listed in text output. JSON output has no limit.
const maxListed = 50

func restoreCommand() *command {
	var opts restore.Options
	var tempDir string
	var store storeOptions
	return &command{
		use:     `restore <file_path | s3://bucket/key | "-"> [--vhost <vhost> [--queue <queue>]] [--overwrite] [--keep-definitions] [--accept-loss] [--temp-dir <directory>]`,
		minArgs: 1, maxArgs: 1,
		section: definitions, tools: inCtl, defaultTimeout: year,
		short: "Restores definitions and messages from a backup (- for standard input)",
		long: "Restores everything in the backup, or only the virtual host given with --vhost, or only one of its queues. " +
			"The command verifies the whole backup and checks for conflicts before it changes anything. --dry-run stops there.\n\n" +
			"If a restore is interrupted, run the same command again without --overwrite. It continues where it stopped. " +
			"Shovels and federation upstreams are restored as paused.\n\n" + objectHelp + "\n\n" +
			"The messages of a file from backup --unreplicated are appended to their queues and streams, which may be in use. " +
			"Only missing queues, their virtual hosts and MQTT subscriptions are declared, and --overwrite is refused. " +
			"If the messages would exceed a length limit or a quota, the command needs --accept-loss.",
		flags: func(f *pflag.FlagSet) {
			f.StringVar(&opts.Queue, "queue", "", "restore only this queue, with its bindings and the definitions that it needs")
			f.BoolVar(&opts.Overwrite, "overwrite", false, "replace conflicting definitions, and delete the current messages of the restored queues")
			f.BoolVar(&opts.KeepDefinitions, "keep-definitions", false, "leave out the definitions that differ from existing ones or would change existing queues")
			f.BoolVar(&opts.AcceptLoss, "accept-loss", false, "restore even if a limit or a missing dead-letter route in the cluster drops messages")
			f.StringVar(&tempDir, "temp-dir", "", "directory for a temporary copy of a backup that is read from a pipe (default: the system's temporary directory)")
			store.flags(f)
		},
		run: func(c *call, args []string) error {
			if c.changed("vhost") || c.changed("queue") {
				opts.VHost = c.vhost
			}
			if (c.changed("vhost") && c.vhost == "") || (c.changed("queue") && opts.Queue == "") {
				return misuse("--vhost and --queue must not be empty")
			}
			if opts.File = args[0]; strings.HasPrefix(opts.File, "-") {
				opts.File = "FILE"
			}
			object, err := store.locate(c, args[0])
			if err != nil {
				return err
			} else if object != nil {
				return restoreObject(c, object, opts)
			}
			return restoreFile(c, args[0], tempDir, opts)
		},
	}
}

func restoreObject(c *call, object *backupObject, opts restore.Options) error {
	r, err := object.open(c)
	if err != nil {
		return err
	}
	defer r.Close()
	return restoreBackup(c, r, r.Size(), opts)
}

func restoreFile(c *call, path, tempDir string, opts restore.Options) error {
	file, closeFile, err := openForRestore(c, path, tempDir)
	if err != nil {
		return err
	}
	defer closeFile()
	info, err := file.Stat()
	if err != nil {
		return err
	}
	return restoreBackup(c, file, info.Size(), opts)
}

func restoreBackup(c *call, file io.ReadSeeker, size int64, opts restore.Options) error {
	progress := restoreProgress{out: &c.out, size: size, terminal: isTerminal(c.out.stderr)}
	opts.User, _ = c.node.Login()
	opts.DryRun = c.dryRun
	opts.Progress = progress.show
	opts.Warn = func(text string) { progress.clear(); c.out.warn(text) }
	opts.Deleting = func(vhost, name string, messages *uint64) {
		opts.Warn(discard.Describe("--overwrite deletes the current messages", "none verified", discard.Queue{Name: name, VHost: vhost, Messages: messages}))
	}
	result, err := restore.Run(c.ctx, c.node.Client, file, opts)
	progress.clear()
	switch {
	case result == nil:
		return remedy.With(restoreRefusal(err, opts.Overwrite), remedy.Of(err)...)
	case err != nil:
		return remedy.With(incompleteRestore(c, result, err), remedy.Of(err)...)
	case c.out.terse() && !c.out.machineReadable():
		return nil
	}
	return c.out.print(restoreSummary(result, c.dryRun), restoreJSON{Outcome: "ok", DryRun: c.dryRun, Result: result})
}

type restoreJSON struct {
	Outcome string `json:"result"`
	Message string `json:"message,omitempty"`
	DryRun  bool   `json:"dry_run,omitempty"`
	*restore.Result
}

// openForRestore opens a backup so that it can be read more than once. Piped input is first copied to a private temporary file.
func openForRestore(c *call, path, tempDir string) (file *os.File, closeFile func(), err error) {
	from := c.tool.In
	if path == "-" && isTerminal(from) {
		return nil, nil, errBackupFromTerminal
	}
	if path != "-" {
		if file, err = os.Open(path); err != nil {
			return nil, nil, &failure{code: exitData, text: "Cannot open the backup: " + err.Error()}
		}
		if info, err := file.Stat(); err == nil && info.Mode().IsRegular() {
			return file, func() { file.Close() }, nil
		} else if err == nil && info.IsDir() {
			file.Close()
			return nil, nil, &failure{code: exitData, text: fmt.Sprintf("Cannot open the backup: %s is a directory; name the backup file", path)}
		}
		defer file.Close()
		from = file
	}
	spool, err := os.CreateTemp(tempDir, "warren-restore-*")
	if err != nil {
		return nil, nil, &failure{code: exitData, text: fmt.Sprintf("Cannot create a temporary file: %v. Choose another directory with --temp-dir.", err)}
	}
	unlinked := os.Remove(spool.Name()) == nil // unlink the open file, so that a killed process leaves no copy behind (fails on Windows)
	closeFile = func() {
		spool.Close()
		if !unlinked {
			if err := os.Remove(spool.Name()); err != nil {
				c.out.warn("cannot remove the temporary copy of the backup: " + err.Error())
			}
		}
	}
	copied := make(chan error, 1)
	go func() { // copy in the background, because a read from a pipe cannot be canceled
		_, err := io.Copy(spool, from)
		if err == nil {
			_, err = spool.Seek(0, io.SeekStart)
		}
		copied <- err
	}()
	select {
	case err = <-copied:
		if err == nil {
			return spool, closeFile, nil
		}
		err = &failure{code: exitData, text: fmt.Sprintf("Cannot copy the backup to a temporary file: %v. If the disk is full, choose another with --temp-dir.", err)}
	case <-c.ctx.Done():
		err = c.ctx.Err()
	}
	closeFile()
	return nil, nil, err
}

// restoreRefusal describes an error that occurred before the restore changed anything.
func restoreRefusal(err error, overwrite bool) error {
	if conflict, ok := errors.AsType[*restore.ConflictError](err); ok {
		const message = "The restore would overwrite existing objects, so nothing was changed."
		return &failure{
			code: exitSoftware,
			text: message + bullets(conflict.Conflicts) +
				"\nPass --keep-definitions to restore without conflicting definitions. A queue that has messages remains a conflict; drain it first, or use --queue to select another one." +
				"\nOr run backup, and then pass --overwrite. That replaces the selected objects and deletes their messages, which may be the last copy.",
			json: map[string]any{"result": "error", "message": message, "conflicts": conflict.Conflicts},
		}
	}
	if loss, ok := errors.AsType[*restore.LossError](err); ok {
		const message = "The cluster would drop messages or refuse publishers, so nothing was changed."
		return &failure{
			code: exitSoftware,
			text: message + bullets(loss.Losses) + "\nRaise the limit or the quota, consume messages to make room, " +
				"or restore or declare the dead-letter route first. Pass --accept-loss to restore anyway.",
			json: map[string]any{"result": "error", "message": message, "conflicts": loss.Losses},
		}
	}
	code := exitData
	if f := storeFailure(err); f != nil {
		code, err = f.code, f
	} else if errors.Is(err, restore.ErrLimit) || errors.Is(err, restore.ErrCannotAppend) {
		code = exitSoftware
	} else if _, invalid := errors.AsType[*backup.Error](err); !invalid && !errors.Is(err, restore.ErrNotInBackup) {
		return err
	}
	if errors.Is(err, restore.ErrCannotAppend) && !overwrite {
		err = fmt.Errorf("%w; select other queues with --queue", err)
	}
	message := fmt.Sprintf("Cannot restore: %v. Nothing was changed.", err)
	return &failure{code: code, text: message, json: map[string]any{"result": "error", "message": message}}
}

// incompleteRestore returns the error for a partly completed restore. The text reports the progress and explains how to continue.
func incompleteRestore(c *call, r *restore.Result, err error) error {
	code, message := exitUnavailable, "The restore is incomplete: "+err.Error()
	if !errors.Is(err, restore.ErrIncomplete) {
		code = c.failureOf(err).code
	}
	if code == exitInterrupted {
		message = "The restore was interrupted."
	}
	missing := r.Failures
	for _, q := range r.Incomplete {
		missing = append(missing, fmt.Sprintf("%v: %s", q.Name, cmp.Or(q.Reason, fmt.Sprintf("%d of %d messages restored", q.Loaded, q.Messages))))
	}
	text := message + "\n" + restoreSummary(r, false)
	if len(missing) > 0 {
		text += "\nNot complete:" + bullets(missing)
	}
	return &failure{
		code: code,
		text: text + "\n" + r.Advice,
		json: restoreJSON{Outcome: "error", Message: message, Result: r},
	}
}

func bullets(lines []string) string {
	text := "\n * " + strings.Join(lines[:min(len(lines), maxListed)], "\n * ")
	if len(lines) > maxListed {
		text += fmt.Sprintf("\n * %d more; --formatter json lists all", len(lines)-maxListed)
	}
	return text
}

func restoreSummary(r *restore.Result, dryRun bool) string {
	verb, replaced := "Restored", "Replaced"
	if dryRun {
		verb, replaced = "Would restore", "Would replace"
	}
	text := fmt.Sprintf("%s %d definition(s) and %d queue(s) with %d message(s) (%d bytes).", verb, r.Definitions, r.Queues, r.Messages, r.BodyBytes)
	if r.Appended {
		text += "\nThe backup has only unreplicated messages, which go to the end of their queues."
	}
	if r.Retained.Restored+r.Sessions.Restored > 0 {
		text += fmt.Sprintf("\n%s %d MQTT retained message(s) and %d MQTT session(s).", verb, r.Retained.Restored, r.Sessions.Restored)
	}
	if r.Replaced > 0 {
		text += fmt.Sprintf("\n%s %d existing queue(s) and exchange(s).", replaced, r.Replaced)
	}
	if r.WouldDelete > 0 {
		text += fmt.Sprintf("\nWould delete the %d message(s) that they have now.", r.WouldDelete)
	}
	text += describeDifferences(r.Differences)
	if r.Skipped > 0 {
		text += fmt.Sprintf("\nThese totals include %d queue(s) that an earlier run restored from this backup. "+
			"This run added no messages to them", r.Skipped)
		if !r.Appended {
			text += "; --overwrite restores them again"
		}
		text += "."
	}
	return text
}

// restoreProgress shows a restore's progress through the file. It draws a bar on a terminal, and otherwise prints a line every few seconds.
type restoreProgress struct {
	out      *printer
	size     int64
	terminal bool
	next     time.Time
	drawn    bool
}

func (p *restoreProgress) show(phase string, offset int64) {
	interval := 10 * time.Second
	if p.terminal {
		interval = progressEvery
	}
	now := time.Now()
	if p.out.terse() || p.out.machineReadable() || now.Before(p.next) {
		return
	}
	first := p.next.IsZero()
	p.next = now.Add(interval)
	switch done, all := int(offset>>20), int(p.size>>20)+1; {
	case first:
	case p.terminal:
		p.drawn = true
		fmt.Fprintf(p.out.stderr, "\r%s MiB\x1b[K", bar(phase, done, all))
	default:
		fmt.Fprintf(p.out.stderr, "%s: %d of %d MiB\n", phase, done, all)
	}
}

func (p *restoreProgress) clear() {
	if p.drawn {
		p.drawn = false
		fmt.Fprint(p.out.stderr, "\r\x1b[K")
	}
}
