package provision

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/management"
	"github.com/warrenmq/warren/broker/management/definitions"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/cluster/meta"
	"github.com/warrenmq/warren/internal/wait"
)

// File is a definitions file.
type File struct {
	Name string
	Text []byte
}

// Meta is the part of *meta.Meta that an Importer uses.
type Meta interface {
	Current(context.Context) error
	Imported() (digest string)
	SetImported(ctx context.Context, digest string) error
	View(func(*topology.Topology))
}

// Importer imports the configured definitions files once per cluster.
type Importer struct {
	Read       func(context.Context) ([]File, error) // nil: nothing to import
	ImportFile func(ctx context.Context, name string, text []byte, again bool) error
	Peers      func() []string // the other nodes that may be running
	// Claim is roster.Roster.ClaimImport.
	Claim        func(ctx context.Context, peers func() []string) (release func(), silent []string, err error)
	DefaultVHost topology.VHost
	VHosts       *VHosts
	Meta         Meta
	Logger       *slog.Logger
}

const (
	// maxAttempts limits the attempts at one step of the import while the cluster is unavailable. An attempt normally times out after 4.5 s.
	maxAttempts = 20
	retryPause  = 500 * time.Millisecond
)

// Import imports the configured files, unless the cluster has already imported them. A returned error stops the node. See importFiles for
// the failures that count as errors.
func (i *Importer) Import(ctx context.Context) error {
	if i.Read == nil {
		return nil
	}
	files, err := i.Read(ctx)
	if err != nil {
		return fmt.Errorf("definitions: %w", err)
	}
	h := sha256.New()
	for _, f := range files {
		fmt.Fprintln(h, len(f.Text))
		h.Write(f.Text)
	}
	digest := hex.EncodeToString(h.Sum(nil))
	if i.Meta.Imported() != digest {
		release, err := i.claim(ctx, digest)
		if err != nil {
			return fmt.Errorf("definitions: %w", err)
		}
		defer release()
		// The previous holder of the claim may have imported the same files.
		if err := i.retry(ctx, func() error { return i.Meta.Current(ctx) }); err != nil {
			return fmt.Errorf("definitions: %w", err)
		}
	}
	if i.Meta.Imported() == digest {
		i.Logger.Info("definitions import skipped; the cluster has already imported these definitions", "files", len(files))
		return nil
	}
	if files, err = Decode(files); err != nil {
		return err
	}
	if err := i.retry(ctx, func() error { return i.ensureVHost(ctx, files) }); err != nil {
		return err
	}
	again := i.Meta.Imported() != "" // whether an earlier import completed; an interrupted import does not count, so it is repeated in full
	err = importFiles(i.Logger, files, func(f File) error {
		return i.retry(ctx, func() error { return i.ImportFile(ctx, f.Name, f.Text, again) })
	})
	if err != nil {
		return err
	}
	return i.retry(ctx, func() error { return i.Meta.SetImported(ctx, digest) })
}

// ensureVHost creates the default virtual host if there is no virtual host in the cluster or in the definitions files. This differs from
// RabbitMQ, which would either reject such definitions or start without a usable virtual host.
func (i *Importer) ensureVHost(ctx context.Context, files []File) error {
	for _, f := range files {
		var content struct {
			VHosts []json.RawMessage `json:"vhosts"`
		}
		if err := json.Unmarshal(f.Text, &content); err == nil && len(content.VHosts) > 0 { // the import reports parse errors later
			return nil
		}
	}
	has := false
	i.Meta.View(func(t *topology.Topology) { has = len(t.VHosts()) > 0 })
	if has {
		return nil
	}
	first := topology.DeclareVHost{VHost: i.DefaultVHost}
	if _, err := i.VHosts.Apply(ctx, first); err != nil {
		return fmt.Errorf("create the default virtual host: %w", err)
	}
	i.VHosts.Audit(management.Provisioned{Definitions: []topology.Command{first}})
	return nil
}

// retry repeats a step while the cluster is unavailable. Elections are common while all nodes are starting, and must not stop the node.
func (i *Importer) retry(ctx context.Context, step func() error) error {
	for attempt := 1; ; attempt++ {
		err := step()
		unavailable := errors.Is(err, meta.ErrUnavailable) || errors.Is(err, leader.ErrUnavailable)
		if !unavailable || attempt == maxAttempts || !wait.Sleep(ctx, retryPause) {
			return err
		}
		i.Logger.Warn("definitions import interrupted; retrying", "error", err)
	}
}

// Decode converts the files to UTF-8 and checks their syntax, so that a broken file
// stops the node before any file is imported.
func Decode(files []File) ([]File, error) {
	var decoded []File
	for _, f := range files {
		if len(f.Text) > 0 { // RabbitMQ accepts an empty file
			var err error
			if f.Text, err = definitions.ToUTF8(f.Text); err != nil {
				return nil, fmt.Errorf("definitions: %s: invalid JSON: %w", f.Name, err)
			}
		}
		decoded = append(decoded, f)
	}
	return decoded, nil
}

// importFiles imports the files in order. Normally, it only logs a failed entry. It returns an error, which stops the node, if all entries
// fail. It also does so if an entry that restricts access fails and there are several files, because another file might grant the access
// without the restriction.
func importFiles(logger *slog.Logger, files []File, importFile func(File) error) error {
	var unusable []error
	for _, f := range files {
		err := importFile(f)
		incomplete, ok := errors.AsType[*definitions.ImportError](err)
		switch {
		case err == nil:
			logger.Info("definitions imported", "from", f.Name)
		case !ok, incomplete.LostRestriction && len(files) > 1:
			return fmt.Errorf("definitions: %s: %w", f.Name, err)
		default:
			logger.Error("definitions import incomplete; fix the logged entries and import the file again", "from", f.Name, "failed", incomplete.FailedCount)
			if incomplete.Accepted == 0 {
				unusable = append(unusable, fmt.Errorf("definitions: %s: %w", f.Name, err))
			}
		}
	}
	if len(unusable) < len(files) {
		return nil
	}
	return errors.Join(unusable...)
}

const (
	// claimPause is the average pause between attempts to claim the import. The pause is random, because simultaneous claims all fail.
	claimPause = 100 * time.Millisecond
	// silenceLimit is how long a running node that does not respond can delay the import.
	silenceLimit = time.Minute
)

// claim waits until no other node is importing, and reserves the import for this node. Otherwise a node that imports slowly would undo the
// changes that clients have made through a faster node. It also returns once the cluster has imported the files with the given digest.
// The caller must call release.
func (i *Importer) claim(ctx context.Context, digest string) (release func(), err error) {
	// A node that stays silent is no longer queried. A claim is visible while it waits for responses, so with slow queries the claims of
	// several waiting nodes would always conflict.
	var ignored []string
	peers := func() []string {
		return slices.DeleteFunc(i.Peers(), func(node string) bool { return slices.Contains(ignored, node) })
	}
	var silentSince map[string]time.Time
	for attempt := 1; i.Meta.Imported() != digest; attempt++ {
		release, silent, err := i.Claim(ctx, peers)
		if err == nil && len(silent) == 0 {
			return release, nil
		}
		if err == nil {
			release()
		}
		if attempt == 1 {
			i.Logger.Info("waiting to import definitions", "claimed_by_another_node", err != nil, "unresponsive_nodes", silent)
		}
		previous := silentSince
		silentSince = make(map[string]time.Time)
		for _, node := range silent {
			silentSince[node] = cmp.Or(previous[node], time.Now())
			if time.Since(silentSince[node]) >= silenceLimit {
				i.Logger.Warn("definitions import no longer waits for an unresponsive node", "node", node, "waited", silenceLimit)
				ignored = append(ignored, node)
			}
		}
		if !wait.Sleep(ctx, claimPause/2+rand.N(claimPause)) {
			return nil, ctx.Err()
		}
	}
	return func() {}, nil
}
