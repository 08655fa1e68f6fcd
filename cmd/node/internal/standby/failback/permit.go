package failback

import (
	"bytes"
	"encoding/json"
	"io"
	"net/http"
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/backup"
	"github.com/warrenmq/warren/broker/management/definitions"
	"github.com/warrenmq/warren/broker/restore"
	"github.com/warrenmq/warren/internal/standby"
)

// The requests with which cmd/restore appends messages.
const (
	checkPath    = "/api/warren/restore/check"
	beginPath    = "/api/warren/restore/begin"
	messagesPath = "/api/warren/restore/messages?overwrite=false"
	importPath   = "/api/definitions?links=paused&server_named=true"
	exportPath   = "/api/definitions?exact=true"
)

// maxInspectedBytes limits the part of a request that a Server holds in memory. Package cmd/restore sends smaller batches.
const maxInspectedBytes = 4 << 20

// readPaths returns the prefixes of the paths that cmd/restore reads.
func readPaths() []string {
	return []string{exportPath, "/api/standby", "/api/queues/", "/api/vhost-limits", "/api/user-limits", "/api/warren/mqtt/sessions/"}
}

var errNotPermitted = standby.Invalid("a fail-back may only declare missing queues and append messages; " +
	"check that both clusters run the same release")

// permit refuses a request that does more than append. It returns the body to pass on.
func (s Server) permit(e envelope, body io.Reader) (io.Reader, error) {
	switch {
	case e.Method == http.MethodGet && slices.ContainsFunc(readPaths(), func(prefix string) bool { return strings.HasPrefix(e.Path, prefix) }):
		return body, nil
	case e.Method != http.MethodPost:
	case e.Path == checkPath:
		return body, nil
	case e.Path == beginPath:
		return permitBegin(body)
	case e.Path == messagesPath:
		return permitUpload(body)
	case e.Path == importPath:
		return s.permitImport(body)
	}
	return nil, errNotPermitted
}

func permitBegin(body io.Reader) (io.Reader, error) {
	text, err := readJSON(body, maxInspectedBytes)
	if err != nil {
		return nil, err
	}
	var r restore.Request
	if json.Unmarshal(text, &r) != nil || slices.ContainsFunc(r.Queues, func(q restore.Queue) bool { return !q.Append }) {
		return nil, errNotPermitted
	}
	return bytes.NewReader(text), nil
}

// permitUpload checks the mark of unreplicated messages, with which restore.Service.Load refuses all records that do more than append.
func permitUpload(body io.Reader) (io.Reader, error) {
	var seen bytes.Buffer
	r, err := backup.NewReader(io.TeeReader(io.LimitReader(body, maxInspectedBytes), &seen))
	if err != nil {
		return nil, err
	}
	if _, marked := standby.CutUnreplicated(r.Header().Definitions); !marked {
		return nil, errNotPermitted
	}
	return io.MultiReader(&seen, body), nil
}

func (s Server) permitImport(body io.Reader) (io.Reader, error) {
	text, err := readJSON(body, maxInspectedBytes)
	if err != nil {
		return nil, err
	}
	var lists map[string][]map[string]any
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber()
	if decoder.Decode(&lists) != nil {
		return nil, errNotPermitted
	}
	if text, err = json.Marshal(lists); err != nil { // the import gets exactly what is checked, without repeated keys or trailing text
		return nil, err
	}
	for list, entries := range lists {
		for _, entry := range entries {
			if err := s.permitEntry(list, entry); err != nil {
				return nil, err
			}
		}
	}
	return bytes.NewReader(text), nil
}

// permitEntry permits new virtual hosts, new queues and MQTT subscriptions. An import would update an existing object.
func (s Server) permitEntry(list string, entry map[string]any) error {
	if definitions.UnescapeNames(entry) != nil {
		return errNotPermitted
	}
	field := func(key string) string { text, _ := entry[key].(string); return text }
	var exists bool
	switch name, to := field("name"), field("destination"); {
	case list == "vhosts" && name != "":
		exists = s.Exists(name, "")
	case list == "queues" && name != "" && field("vhost") != "":
		exists = s.Exists(field("vhost"), name)
	case list == "bindings" && field("destination_type") == "queue" &&
		(strings.HasPrefix(to, "mqtt-subscription-") || strings.HasPrefix(to, "mqtt-share-")):
	default:
		return errNotPermitted
	}
	if exists {
		return standby.Conflict("a fail-back may not change %q, which has been declared on the new primary; run failback again", field("name"))
	}
	return nil
}
