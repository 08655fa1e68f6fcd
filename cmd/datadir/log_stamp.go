package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/warrenmq/warren/cluster/log"
)

// The log may be on a volume of its own, which can be unmounted, swapped or restored without the rest of the directory. Every start
// therefore stamps it with the incarnation and the process epoch. The stamp is the name of an empty file, so that it can be renewed on a
// full disk. A start writes node.json's Epoch, then the stamp, and then node.json's LogEpoch. After a crash, the stamp lies between the two.
const stampPrefix = "stamp-"

// logStamp returns the path of the log's stamp, or "" if there is none.
func (d *Dir) logStamp() (string, error) {
	dir := filepath.Join(d.path, "log")
	entries, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return "", fmt.Errorf("data directory %s: %w", d.path, err)
	}
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), stampPrefix) {
			return filepath.Join(dir, e.Name()), nil
		}
	}
	return "", nil
}

// checkLog returns an error if the log does not belong to the rest of the directory. It accepts a log without a stamp, which comes from an
// earlier release or from an operator's decision.
func (d *Dir) checkLog() error {
	stamp, err := d.logStamp()
	switch {
	case err != nil:
		return err
	case stamp == "" && d.id.LogEpoch > 0 && !hasData(filepath.Join(d.path, "log")):
		return incompleteError(d.path, "log")
	case stamp == "":
		return nil
	}
	number, own := strings.CutPrefix(filepath.Base(stamp), stampPrefix+d.id.Incarnation+"-")
	epoch, err := strconv.ParseUint(number, 10, 64)
	if !own || err != nil {
		return fmt.Errorf("%s holds the messages of another data directory than %s. Mount the volumes that belong together. If one is lost, %s",
			filepath.Dir(stamp), d.path, moveAside)
	}
	if epoch >= d.id.LogEpoch && epoch <= d.id.Epoch {
		return nil
	}
	age := "an earlier"
	if epoch > d.id.Epoch {
		age = "a later"
	}
	return fmt.Errorf("%s, which holds the messages, is from %s run of the node than the rest of data directory %s. "+
		"Restore both from the same moment. If that is impossible, %s. "+
		"A single node can instead continue with both parts and may lose messages: copy the directory, and delete %s",
		filepath.Dir(stamp), age, d.path, moveAside, stamp)
}

// stampLog renews the log's stamp.
func (d *Dir) stampLog() error {
	old, err := d.logStamp()
	if err != nil {
		return err
	}
	dir := filepath.Join(d.path, "log")
	stamp := filepath.Join(dir, fmt.Sprint(stampPrefix, d.id.Incarnation, "-", d.id.Epoch))
	if old != "" {
		err = os.Rename(old, stamp)
	} else if err = os.MkdirAll(dir, 0o750); err == nil {
		err = os.WriteFile(stamp, nil, 0o640)
	}
	if err == nil {
		err = log.OSFS().SyncDir(dir)
	}
	if err != nil {
		return d.notWritable(err)
	}
	d.id.LogEpoch = d.id.Epoch
	return d.notWritable(d.writeIdentity())
}

func incompleteError(dir, part string) error {
	return fmt.Errorf("data directory %s is incomplete: %s is missing or empty. Mount or restore it. If it is lost, %s",
		dir, filepath.Join(dir, part), moveAside)
}
