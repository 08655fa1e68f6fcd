package datadir

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/warrenmq/warren/cluster/log"
)

// These files let a cluster find and claim a member that has lost its disk. See docs/operate/lost-disk.md.
const (
	membersFile   = "members.json" // the cluster's other members, with their last known gossip addresses
	claimableFile = "claimable"    // marker: the node first started on an empty directory, and not because of a reset
	claimedFile   = "claimed"      // marker: a cluster has claimed the node, but the node has data of its own
)

// Members returns the map that was last saved with SaveMembers, or nil.
func (d *Dir) Members() (addresses map[string]string, err error) {
	b, err := os.ReadFile(filepath.Join(d.path, membersFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err == nil {
		err = json.Unmarshal(b, &addresses)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", membersFile, err)
	}
	return addresses, nil
}

// SaveMembers stores the gossip addresses of the other members, keyed by ServerID.
func (d *Dir) SaveMembers(addresses map[string]string) error {
	b, err := json.MarshalIndent(addresses, "", "  ")
	if err == nil {
		err = replaceFile(filepath.Join(d.path, membersFile), append(b, '\n'))
	}
	return d.notWritable(err)
}

// MarkClaimable records that the node may be the replacement of a member that has lost its disk.
func (d *Dir) MarkClaimable() error {
	const text = "This node started on an empty data directory. If a cluster is missing a member with this node's name, the node rejoins it.\n"
	return d.notWritable(replaceFile(filepath.Join(d.path, claimableFile), []byte(text)))
}

// Claimable reports whether MarkClaimable was called since the last reset, and has not been undone.
func (d *Dir) Claimable() (bool, error) {
	_, err := os.Stat(filepath.Join(d.path, claimableFile))
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return err == nil, err
}

// MarkClaimed makes Open refuse the directory until an operator deletes the marker. After that, the node is no longer claimable.
// MarkClaimed always returns an error, which tells the operator what to do.
func (d *Dir) MarkClaimed(cause string) error {
	err := replaceFile(filepath.Join(d.path, claimedFile), []byte(cause+"\n"))
	if err == nil {
		err = d.removeClaimable()
	}
	return errors.Join(claimedError(d.path, cause), d.notWritable(err))
}

// MarkUnclaimable undoes MarkClaimable.
func (d *Dir) MarkUnclaimable() error { return d.notWritable(d.removeClaimable()) }

func (d *Dir) removeClaimable() error {
	if err := os.RemoveAll(filepath.Join(d.path, claimableFile)); err != nil {
		return err
	}
	return log.OSFS().SyncDir(d.path)
}

// checkClaimed returns an error if the directory has the marker of MarkClaimed.
func (d *Dir) checkClaimed() error {
	cause, err := os.ReadFile(filepath.Join(d.path, claimedFile))
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return fmt.Errorf("data directory %s: %w", d.path, err)
	}
	return errors.Join(claimedError(d.path, strings.TrimSpace(string(cause))), d.notWritable(d.removeClaimable())) // MarkClaimed may have been interrupted
}

// removeClaimFiles removes the files of an earlier identity.
func (d *Dir) removeClaimFiles() (err error) {
	for _, name := range []string{membersFile, claimableFile, claimedFile} {
		err = errors.Join(err, os.RemoveAll(filepath.Join(d.path, name)))
	}
	return err
}

func claimedError(dir, cause string) error {
	return fmt.Errorf("this node does not serve clients, because it would be a second cluster: %s. Nothing was deleted. "+
		"To rejoin, move the contents of %s elsewhere and start the node. "+
		"To run it as a separate cluster, for example to consume its messages first, delete %s and start the node",
		cause, dir, filepath.Join(dir, claimedFile))
}
