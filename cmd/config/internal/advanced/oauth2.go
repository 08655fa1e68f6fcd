package advanced

import (
	"encoding/json"
	"strconv"

	"github.com/warrenmq/warren/internal/erlang"
)

// InlineKey starts a value of signing_keys that is the key itself, and not the path of a file.
const InlineKey = "inline:"

// keyConfig converts a list that mixes the signing keys with the TLS options for fetching them.
func keyConfig(n node) {
	n.as("auth_oauth2").eachOption(func(o node) {
		if !Like("default_key signing_keys jwks_url jwks_uri algorithms", o.word) {
			o = o.as("auth_oauth2.https." + escaped(o.word))
		}
		o.translate()
	})
}

// signingKey converts {pem, Text}, {json, Text}, {map, Fields} and {pem_file, Path}.
func signingKey(n node) {
	kind, value, _ := erlang.Pair(n.value)
	n.value, n.secret = value, kind != "pem_file"
	switch kind {
	case "pem_file":
		n.scalar()
	case "pem", "json":
		if text, ok := n.text(); ok {
			n.emit(InlineKey + text)
		}
	case "map":
		fields := make(map[string]string)
		n.eachOption(func(o node) {
			if _, isList := o.value.(erlang.List); !isList { // lists, such as x5c, are not part of the key
				o.key = n.key
				fields[o.word], _ = o.text()
			}
		})
		text, err := json.Marshal(fields)
		if err != nil {
			n.fail(err.Error())
			return
		}
		n.emit(InlineKey + string(text))
	default:
		n.expected("{pem, Text}, {json, Text}, {map, Fields} or {pem_file, Path}")
	}
}

// numbered visits the entries of a map under numbers, because their names can have characters that a key cannot.
func (n node) numbered(visit func(node)) {
	count := 0
	n.eachOption(func(o node) {
		count++
		visit(o.as(n.key + "." + strconv.Itoa(count)))
	})
}

func scopeAliases(n node) {
	n.numbered(func(o node) {
		o.as(o.key + ".alias").emit(o.word)
		joined(" ")(o.below("scope", o.value))
	})
}

// resourceServers converts a map from IDs to options.
func resourceServers(n node) {
	n.numbered(func(server node) {
		id := server.below("id", erlang.String(server.word))
		server.eachOption(func(o node) {
			if o.word == "id" {
				id = o
				return
			}
			o.translate()
		})
		id.scalar()
	})
}
