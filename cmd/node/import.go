package node

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"

	"github.com/warrenmq/warren/broker/management/definitions"
)

// CheckDefinitions reports a file that is not a JSON object. It does not check the entries.
func CheckDefinitions(files []Definitions) error {
	files, err := decodeDefinitions(files)
	for _, f := range files {
		if len(f.Text) > 0 && !bytes.HasPrefix(bytes.TrimSpace(f.Text), []byte("{")) {
			return fmt.Errorf("definitions: %s: not a JSON object; use a file written by export_definitions", f.Name)
		}
	}
	return err
}

// MayHaveImported reports whether an existing node could have imported files that CheckDefinitions refuses.
// The first release accepted invalid Unicode, and unchanged files are not imported again.
func MayHaveImported(dataDir string, files []Definitions) bool {
	if _, err := os.Stat(filepath.Join(dataDir, "node.json")); err != nil {
		return false
	}
	return !slices.ContainsFunc(files, func(f Definitions) bool {
		text := bytes.TrimPrefix(f.Text, []byte("\ufeff"))
		return len(text) > 0 && json.Unmarshal(text, new(struct{})) != nil
	})
}

// decodeDefinitions converts the files to UTF-8 and checks their syntax, so that a broken file
// stops the node before any file is imported.
func decodeDefinitions(files []Definitions) ([]Definitions, error) {
	var decoded []Definitions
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

// importFiles imports the files in order. Entries that fail are logged and do not stop the node,
// unless nothing was usable, or another file could grant the access that a failed entry restricts.
func importFiles(logger *slog.Logger, files []Definitions, importFile func(Definitions) error) error {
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
