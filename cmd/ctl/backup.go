package ctl

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/pflag"

	"github.com/warrenmq/warren/broker/backup"
	"github.com/warrenmq/warren/cmd/control"
	"github.com/warrenmq/warren/cmd/restore"
	"github.com/warrenmq/warren/internal/errcode"
	"github.com/warrenmq/warren/internal/standby"
	"github.com/warrenmq/warren/internal/xslices"
)

const (
	// backupLogEvery is how often progress is reported if standard error is not a terminal.
	backupLogEvery = 10 * time.Second
	// omittedWarnings is the maximum number of warnings about queues omitted from a backup. The --verify flag lists all such queues.
	omittedWarnings = 10
)

const errBackupFromTerminal = misuse("- reads the backup from standard input; redirect a file or a pipe to it.")

const wholeQueuesWarning = "the new primary cannot tell which messages it has, so the backup has whole queues; " +
	"restore appends them, which loses nothing but can duplicate messages"

func backupCommand() *command {
	var verify, force, unreplicated, allowIncomplete bool
	var queue string
	var store storeOptions
	return &command{
		use: "backup <file_path | s3://bucket/key | \"-\"> [--vhost <vhost>] [--queue <queue>] [--unreplicated] [--force] [--verify]", minArgs: 1, maxArgs: 1,
		section: definitions, tools: inCtl, defaultTimeout: year,
		offline: true, // --verify needs no node
		short:   "Writes the definitions and all replicated messages to a file (- for standard output) or an object store, or verifies such a backup",
		long: "The cluster keeps running, and no message is consumed. The backup covers all virtual hosts unless --vhost or --queue is given. " +
			"These options limit only the messages: a backup always has all definitions, including password hashes.\n\n" +
			"Queues that are not replicated are left out, with a warning.\n\n" + objectHelp + "\n\n" +
			"After a standby was promoted by force, run the command with --unreplicated on the fenced old primary. " +
			"It asks the new primary which messages it had received, and saves the others. restore appends them to the new primary's queues. " +
			"failback does both without a file.",
		flags: func(f *pflag.FlagSet) {
			f.BoolVar(&verify, "verify", false, "check an existing backup (- for standard input) and list its contents, without contacting a node")
			f.BoolVar(&force, "force", false, "replace an existing file or object")
			f.BoolVar(&unreplicated, "unreplicated", false, "on a fenced cluster, back up only the messages that its standby had not received")
			f.BoolVar(&allowIncomplete, "allow-incomplete", false, "back up a standby although its first copy is incomplete")
			f.StringVar(&queue, "queue", "", "back up the messages of only this queue")
			store.flags(f)
			store.uploadFlags(f)
		},
		run: func(c *call, args []string) error {
			query := url.Values{}
			if c.changed("queue") {
				query.Set("queue", queue)
			}
			if c.changed("queue") || c.changed("vhost") {
				query.Set("vhost", c.vhost)
			}
			if unreplicated {
				query.Set("unreplicated", "true")
			}
			if allowIncomplete {
				query.Set("allow_incomplete", "true")
			}
			object, err := store.locate(c, args[0])
			switch {
			case err != nil:
				return err
			case verify && unreplicated:
				return misuse("--verify cannot be combined with --unreplicated.")
			case verify && allowIncomplete:
				return misuse("--verify cannot be combined with --allow-incomplete.")
			case verify && (force || len(query) > 0):
				return misuse("--verify cannot be combined with --force, --vhost or --queue.")
			case verify:
				return verifyBackupFile(c, args[0], object)
			}
			if err = takeBackup(c, args[0], object, query, force); err != nil || !unreplicated {
				return err
			}
			// The backup leaves out the messages that the new primary has received, even if it cannot read them.
			preview, err := requestFailback(c, standby.FailbackRequest{DryRun: true})
			if err != nil {
				c.out.warn("cannot check whether the new primary has unreadable messages; run doctor there before you replace this cluster's data")
			}
			warnEach(c.out.warn, prefixed("in a fail-back with this backup, ", append(preview.Warnings, preview.Losses...)))
			return nil
		},
	}
}

// takeBackup writes a backup to object, or to path if object is nil.
func takeBackup(c *call, path string, object *backupObject, query url.Values, force bool) (err error) {
	if path == "-" && isTerminal(c.out.stdout) {
		return misuse("a backup is binary; redirect standard output to a file or a pipe.")
	}
	if c.node.Client, err = c.find(); err != nil {
		return err
	}
	c.node.Warn = c.out.warn
	request := control.Path("warren", "backup")
	if len(query) > 0 {
		request += "?" + query.Encode()
	}
	if c.dryRun {
		if object != nil {
			if err := object.check(c, force); err != nil {
				return err
			}
		}
		fmt.Fprintln(c.out.stderr, printable(fmt.Sprintf("Dry run: would write GET %s to %s", request, path)))
		return nil
	}
	if path == "-" {
		s, err := downloadBackup(c, request, c.out.stdout)
		if err == nil && !c.out.terse() {
			fmt.Fprintln(c.out.stderr, "Backed up", backupTotals(s))
		}
		return err
	}
	var s *backup.Summary
	if object != nil {
		s, err = object.save(c, request, force)
	} else {
		s, err = saveBackupFile(c, request, path, force)
	}
	if err != nil || (c.out.terse() && !c.out.machineReadable()) {
		return err
	}
	return c.out.print("Backed up "+backupTotals(s), backupJSON(s))
}

func saveBackupFile(c *call, request, path string, force bool) (*backup.Summary, error) {
	file, err := createAtomic(path, force)
	if err != nil {
		return nil, &failure{code: exitData, text: fmt.Sprintf("Could not write to file %s: %v", path, err)}
	}
	defer file.discard()
	c.out.banner("Writing a backup to %q ...", path)
	s, err := downloadBackup(c, request, file)
	if err != nil {
		return nil, err
	}
	if err := file.commit(); err != nil {
		return nil, &failure{code: exitData, text: fmt.Sprintf("Could not write to file %s: %v", path, err)}
	}
	return s, nil
}

// downloadBackup streams a backup from the node to w, and verifies the backup during the copy.
func downloadBackup(c *call, request string, w io.Writer) (*backup.Summary, error) {
	body, err := c.node.Download(c.ctx, request)
	if plain := withoutParameter(request, "allow_incomplete"); plain != request && refusedWith(err, http.StatusBadRequest) != nil {
		body, err = c.node.Download(c.ctx, plain) // release 0.4.0 refuses the parameter, and backs up any standby without it
	}
	if r, ok := errors.AsType[*control.Refusal](err); ok && isMissing(err) {
		if hasCode(err, errcode.ObjectNotFound) { // the path has no object, so an older node means the route
			return nil, &failure{code: exitUnavailable, text: "This node does not support backups. Upgrade it first."}
		}
		return nil, &failure{code: exitData, text: r.Reason}
	} else if err != nil {
		return nil, err
	}
	defer body.Close()
	var writeErr error // kept apart, because the scan would report it as a failed read
	s, err := scanBackup(c, "backing up", readerFunc(func(p []byte) (int, error) {
		n, err := body.Read(p)
		if n > 0 {
			if _, writeErr = w.Write(p[:n]); writeErr != nil {
				return 0, writeErr
			}
		}
		return n, err
	}))
	switch err = cmp.Or(writeErr, err); {
	case err != nil && c.ctx.Err() != nil:
		return nil, c.ctx.Err()
	case err != nil:
		return nil, &failure{code: exitUnavailable, text: "The backup is incomplete and must not be used: " + err.Error()}
	}
	if s.Version < backup.Version2 {
		c.out.warn(restore.Format1Warning)
	}
	if standby.HasWholeQueues(s.Header.Definitions) {
		c.out.warn(wholeQueuesWarning)
	}
	for _, o := range s.Omitted[:min(len(s.Omitted), omittedWarnings)] {
		c.out.warn(fmt.Sprintf("left out queue %q in virtual host %q: it is %s", o.Name, o.VHost, o.Reason))
	}
	if more := len(s.Omitted) - omittedWarnings; more > 0 {
		c.out.warn(fmt.Sprintf("left out %d more queues; backup --verify lists them", more))
	}
	return s, nil
}

// withoutParameter removes a parameter from the query of a path.
func withoutParameter(request, name string) string {
	path, text, _ := strings.Cut(request, "?")
	query, err := url.ParseQuery(text)
	if err != nil || !query.Has(name) {
		return request
	}
	query.Del(name)
	return strings.TrimSuffix(path+"?"+query.Encode(), "?")
}

// verifyBackupFile verifies object, or path if object is nil.
func verifyBackupFile(c *call, path string, object *backupObject) error {
	in := c.tool.In
	if path == "-" && isTerminal(in) {
		return errBackupFromTerminal
	}
	if object != nil {
		r, err := object.open(c)
		if err != nil {
			return err
		}
		defer r.Close()
		in = r
	} else if path != "-" {
		file, err := os.Open(path)
		if err != nil {
			return &failure{code: exitData, text: fmt.Sprintf("Could not read file %s: %v", path, errors.Unwrap(err))}
		}
		defer file.Close()
		in = file
	}
	s, err := scanBackup(c, "verifying", in)
	switch {
	case err != nil && c.ctx.Err() != nil:
		return c.ctx.Err()
	case storeFailure(err) != nil:
		return object.failure(c, "read", err)
	case err != nil:
		return &failure{code: exitData, text: "Invalid backup: " + err.Error()}
	case c.formatter == "csv":
		return c.out.rows(backupColumns(), backupRows(s))
	case c.out.terse() && !c.out.machineReadable():
		return nil
	}
	return c.out.print(describeBackup(s), backupJSON(s))
}

// scanBackup verifies a backup and shows the progress on standard error.
func scanBackup(c *call, what string, in io.Reader) (*backup.Summary, error) {
	var r *backup.Reader
	every, format := backupLogEvery, "%s\n"
	if isTerminal(c.out.stderr) && !c.out.terse() {
		every, format = progressEvery, "\r%s\x1b[K"
		defer fmt.Fprintf(c.out.stderr, format, "")
	}
	shown := time.Now()
	r, err := backup.NewReader(readerFunc(func(p []byte) (int, error) {
		if err := c.ctx.Err(); err != nil {
			return 0, err
		}
		if r != nil && !c.out.terse() && time.Since(shown) >= every {
			shown = time.Now()
			progress := bar(what, int(r.Totals().Messages), max(1, int(r.Header().EstimatedMessages)))
			fmt.Fprintf(c.out.stderr, format, fmt.Sprintf("%s messages, %d MB", progress, r.Offset()/1e6))
		}
		return in.Read(p)
	}))
	if err != nil {
		return nil, err
	}
	return r.Verify()
}

type readerFunc func(p []byte) (int, error)

func (f readerFunc) Read(p []byte) (int, error) { return f(p) }

func backupTotals(s *backup.Summary) string {
	t := s.Totals
	return fmt.Sprintf("%d message(s) in %d queue(s), %d retained message(s) and %d MQTT session(s): %d bytes",
		t.Messages, t.Queues, t.Retained, t.Sessions, s.Bytes)
}

func backupColumns() []string {
	return columns("vhost name kind messages scheduled dead_lettered body_bytes")
}

func backupRows(s *backup.Summary) []row {
	return xslices.Map(s.Queues, func(q backup.QueueSummary) row {
		return row{
			"vhost": q.VHost, "name": q.Name, "kind": q.Kind.String(),
			"messages": q.Queued, "scheduled": q.Scheduled, "dead_lettered": q.DeadLettered, "body_bytes": q.BodyBytes,
		}
	})
}

func describeBackup(s *backup.Summary) string {
	var b strings.Builder
	h := &s.Header
	fmt.Fprintf(&b, "Backup %x of cluster %q, taken at %s by Warren %s\n", h.ID, h.Cluster, h.Created.UTC().Format(time.RFC3339), escape(h.WarrenVersion))
	if h.Queue != "" {
		fmt.Fprintf(&b, "Limited to queue %q in virtual host %q\n", h.Queue, h.VHost)
	} else if h.VHost != "" {
		fmt.Fprintf(&b, "Limited to virtual host %q\n", h.VHost)
	}
	if standby.HasWholeQueues(h.Definitions) {
		b.WriteString("Warning: " + wholeQueuesWarning + "\n")
	} else if isUnreplicated(h) {
		b.WriteString("Limited to unreplicated messages, which restore appends to their queues\n")
	}
	table := tabwriter.NewWriter(&b, 0, 0, 2, ' ', 0)
	fmt.Fprint(table, "\n", tableRows(backupColumns(), backupRows(s), true), "\n")
	table.Flush() // a strings.Builder cannot fail
	for _, o := range s.Omitted {
		fmt.Fprintf(&b, "Left out queue %q in virtual host %q: it is %s\n", o.Name, o.VHost, escape(o.Reason))
	}
	return b.String() + "The backup is intact. It has " + backupTotals(s)
}

func isUnreplicated(h *backup.Header) bool {
	_, marked := standby.CutUnreplicated(h.Definitions)
	return marked
}

func backupJSON(s *backup.Summary) map[string]any {
	omitted := xslices.Map(s.Omitted, func(o backup.Omitted) row { return row{"vhost": o.VHost, "name": o.Name, "reason": o.Reason} })
	h, t := &s.Header, s.Totals
	return map[string]any{
		"result": "ok", "id": fmt.Sprintf("%x", h.ID), "cluster": h.Cluster, "created": h.Created.UTC().Format(time.RFC3339),
		"warren_version": h.WarrenVersion, "vhost": h.VHost, "queue": h.Queue, "bytes": s.Bytes,
		"messages": t.Messages, "retained_messages": t.Retained, "mqtt_sessions": t.Sessions,
		"queues": backupRows(s), "omitted": omitted, "format": s.Version, "link_checkpoints": t.Checkpoints,
		"unreplicated": isUnreplicated(h),
	}
}
