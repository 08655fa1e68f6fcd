package definitions

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/management/spec"
	"github.com/warrenmq/warren/internal/dryrun"
)

// The top-level lists of a definitions file. A single-vhost import reads only vhostCategories.
var (
	clusterCategories = []string{"vhosts", "users", "permissions", "topic_permissions", "global_parameters"}
	vhostCategories   = []string{"exchanges", "policies", "parameters", "queues", "bindings"}
)

// ToUTF8 returns a definitions file as UTF-8 without a byte order mark. It also accepts UTF-16, because Windows PowerShell redirects output
// in that encoding. If the file is not valid JSON, the error gives the line and column.
func ToUTF8(file []byte) ([]byte, error) {
	text := bytes.TrimPrefix(fromUTF16(file), []byte("\ufeff"))
	if err := spec.CheckUnicode(text); err != nil {
		return nil, err
	}
	if json.Valid(text) {
		return text, nil
	}
	// Append a space so that the error offset for a truncated file points past the last byte.
	err := json.Unmarshal(append(slices.Clip(text), ' '), new(json.RawMessage))
	syntax, ok := errors.AsType[*json.SyntaxError](err)
	switch {
	case !ok:
		return nil, err
	case syntax.Offset > int64(len(text)):
		return nil, spec.ErrorAt(text, len(bytes.TrimRight(text, " \t\r\n")), "unexpected end of the file")
	}
	_, size := utf8.DecodeLastRune(text[:syntax.Offset]) // the offset follows the wrong character
	return nil, spec.ErrorAt(text, int(syntax.Offset)-size, syntax.Error())
}

// fromUTF16 converts UTF-16 to UTF-8, and returns other input unchanged. It does not need a byte order mark: JSON starts with an ASCII
// character, and the position of that character's zero byte reveals the byte order.
func fromUTF16(file []byte) []byte {
	var order binary.ByteOrder
	switch {
	case len(file) < 2 || len(file)%2 != 0:
		return file
	case file[0] == 0xFF && file[1] == 0xFE, file[1] == 0:
		order = binary.LittleEndian
	case file[0] == 0xFE && file[1] == 0xFF, file[0] == 0:
		order = binary.BigEndian
	default:
		return file
	}
	units := make([]uint16, len(file)/2)
	for n := range units {
		units[n] = order.Uint16(file[2*n:])
	}
	return []byte(string(utf16.Decode(units)))
}

// definitionsFile is a parsed definitions file of any RabbitMQ version.
type definitionsFile struct {
	spec.Object
	fromCtl     bool // written by RabbitMQ's rabbitmqctl
	fromRestore bool // sent by the restore of a backup, which omits the product name
}

func parseDefinitions(file []byte) (definitionsFile, error) {
	if len(file) == 0 { // RabbitMQ accepts an empty body
		return definitionsFile{}, nil
	}
	text, err := ToUTF8(file)
	if err != nil {
		return definitionsFile{}, spec.InvalidError("failed_to_parse_json: " + err.Error())
	}
	f, reason := spec.ParseObject(text)
	if reason != "" {
		return definitionsFile{}, spec.InvalidError("failed_to_parse_json: a definitions file must contain one JSON object")
	}
	if err := dryrun.RefuseField(f); err != nil {
		return definitionsFile{}, spec.InvalidError(err.Error())
	}
	d := definitionsFile{Object: f}
	// Detect a rabbitmqctl export. Unlike an HTTP API export, it has no product name and includes limits in each vhost entry.
	vhosts, _ := d.list("vhosts")
	d.fromCtl = f["rabbitmq_version"] != nil && f["product_name"] == nil && len(vhosts) > 0 &&
		!slices.ContainsFunc(vhosts, func(v any) bool { return spec.ObjectOf(v)["limits"] == nil })
	d.addReplicaCounts()
	return d, nil
}

// addReplicaCounts copies the counts of an exact export into the queues' entries, unless an entry has its own.
func (d definitionsFile) addReplicaCounts() {
	key := func(q spec.Object) string {
		escaped := spec.ObjectOf(q["escaped"])
		return fmt.Sprintf("%q", []any{q["vhost"], q["name"], escaped["vhost"], escaped["name"]})
	}
	counts := make(map[string]any)
	replicated, _ := spec.ObjectOf(d.Object["exact"])["replicated_queues"].([]any)
	for _, v := range replicated {
		counts[key(spec.ObjectOf(v))] = spec.ObjectOf(v)["replicas"]
	}
	queues, _ := d.list("queues")
	for _, v := range queues {
		if q := spec.ObjectOf(v); q["replicas"] == nil && q != nil && counts[key(q)] != nil {
			q["replicas"] = counts[key(q)]
		}
	}
}

// fromRabbitMQ reports whether RabbitMQ has exported the file. Warren's exports have RabbitMQ's version fields too.
func (d definitionsFile) fromRabbitMQ() bool {
	return d.String("product_name") != "Warren" && (d.Object["rabbit_version"] != nil || d.Object["rabbitmq_version"] != nil)
}

// list returns the entries of a category. A missing category, null and {} are treated as empty lists.
func (d definitionsFile) list(category string) (list []any, ok bool) {
	switch v := d.Object[category].(type) {
	case nil:
		return nil, true
	case []any:
		return v, true
	case map[string]any:
		return nil, len(v) == 0
	}
	return nil, false
}

var md5Versions = regexp.MustCompile(`^3\.[0-5]\.`)

// defaultHashing returns the hash algorithm for user entries that do not name an algorithm. "" means the configured default.
func (d definitionsFile) defaultHashing() string {
	for _, version := range []string{d.String("rabbitmq_version"), d.String("rabbit_version")} {
		switch {
		case md5Versions.MatchString(version):
			return auth.MD5
		case version == "3.6.0": // 3.6.0 exports omit the algorithm
			return auth.SHA256
		}
	}
	return ""
}

// asObject converts an exported Erlang property list to an object. RabbitMQ exports a property list as an empty list, a list of [key,
// value] pairs, or a list of objects. Other values are returned unchanged.
func asObject(v any) any {
	list, ok := v.([]any)
	if !ok {
		return v
	}
	object := make(map[string]any, len(list))
	for _, element := range list {
		switch element := element.(type) {
		case map[string]any:
			maps.Copy(object, element)
		case []any:
			if len(element) != 2 {
				return v
			}
			key, ok := element[0].(string)
			if !ok {
				return v
			}
			object[key] = element[1]
		default:
			return v
		}
	}
	return object
}

// entryFields lists the known fields of each category. A field is known if the importer reads it or any RabbitMQ version exports it.
var entryFields = map[string]string{
	"vhosts":            "name description tags metadata limits default_queue_type defaultqueuetype protected_from_deletion tracing",
	"users":             "name password password_hash hashing_algorithm tags administrator limits permissions",
	"permissions":       "user vhost configure write read",
	"topic_permissions": "user vhost exchange write read",
	"global_parameters": "name value",
	"parameters":        "name vhost component value paused",
	"policies":          "name vhost pattern apply-to definition priority",
	"exchanges":         "name vhost type durable auto_delete internal arguments typed_arguments legacy_arguments unchecked_arguments",
	"queues":            "name vhost type durable auto_delete arguments typed_arguments legacy_arguments unchecked_arguments paused declared_by replicas",
	"bindings":          "source vhost destination destination_type routing_key arguments properties_key typed_arguments reorder",
}

// warnOfUnknownFields warns about an entry's unknown fields, which are ignored and are usually typos.
func (i *importer) warnOfUnknownFields(e entry) {
	known := strings.Fields(entryFields[e.category])
	for _, key := range slices.Sorted(maps.Keys(e.Object)) {
		if !slices.Contains(known, key) {
			i.warn(e, fmt.Sprintf("unknown field %q is ignored; the known fields are %s", key, strings.Join(known, ", ")))
		}
	}
}

// warnOfUnread warns about each ignored section of the file. It also warns if the file contains no definitions.
func (i *importer) warnOfUnread() {
	empty := true
	for _, key := range slices.Sorted(maps.Keys(i.file.Object)) {
		list, _ := i.file.list(key)
		ofCluster := slices.Contains(clusterCategories, key)
		known := ofCluster || slices.Contains(vhostCategories, key)
		empty = empty && !known
		switch {
		case len(list) == 0 || key == "limits": // no warning for an empty section, or for "limits", which only repeats a parameter of the export
		case !known:
			i.warn(entry{category: key, index: -1}, "ignored: it is not a section of a definitions file")
		case ofCluster && i.cfg.VHost != "":
			i.warn(entry{category: key, index: -1}, "ignored: the import is limited to one virtual host")
		}
	}
	if empty && len(i.file.Object) > 0 { // the file has none of the known sections; it may be a saved error response
		i.warn(entry{category: "file", index: -1}, "it contains no definitions")
	}
}

// escape percent-encodes each percent sign and each invalid UTF-8 byte in s.
func escape(s string) string {
	var b strings.Builder
	for s != "" {
		r, size := utf8.DecodeRuneInString(s)
		if r == '%' || (r == utf8.RuneError && size == 1) {
			fmt.Fprintf(&b, "%%%02X", s[0])
		} else {
			b.WriteString(s[:size])
		}
		s = s[size:]
	}
	return b.String()
}

// EscapeNames preserves an entry's names that are not valid UTF-8, which JSON cannot represent. If there are any, it returns a copy of the
// entry with an extra field, "escaped", that holds them in percent-encoded form.
func EscapeNames(entry map[string]any) map[string]any {
	escaped := make(map[string]any)
	for key, v := range entry {
		if s, _ := v.(string); !utf8.ValidString(s) {
			escaped[key] = escape(s)
		}
	}
	if len(escaped) > 0 {
		entry = maps.Clone(entry)
		entry["escaped"] = escaped
	}
	return entry
}

// UnescapeNames reverses EscapeNames in place.
func UnescapeNames(entry map[string]any) error {
	escaped, ok := entry["escaped"].(map[string]any)
	if !ok && entry["escaped"] != nil {
		return errors.New("escaped must be an object")
	}
	delete(entry, "escaped")
	for key, v := range escaped {
		text, ok := v.(string)
		name, err := url.PathUnescape(text)
		if !ok || err != nil {
			return fmt.Errorf("field %q of escaped must be a percent-encoded string", key)
		}
		entry[key] = name
	}
	return nil
}
