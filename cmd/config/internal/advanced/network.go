package advanced

import (
	"net"
	"strings"

	"github.com/warrenmq/warren/internal/erlang"
	"github.com/warrenmq/warren/internal/xslices"
)

// listeners converts a list of Port, {Host, Port} and {Host, Port, Family}.
func listeners(n node) {
	if n.isEmpty() {
		n.emit("none")
	}
	n.eachItem(func(item node) {
		parts, isTuple := item.value.(erlang.Tuple)
		if !isTuple {
			parts = erlang.Tuple{erlang.String("auto"), item.value}
		}
		if len(parts) == 2 || len(parts) == 3 {
			name, isHost := hostText(parts[0])
			port, isPort := parts[1].(erlang.Number)
			switch {
			case isPort && name == "auto":
				item.emit(string(port))
				return
			case isPort && isHost:
				item.emit(net.JoinHostPort(name, string(port)))
				return
			}
		}
		item.expected(`a list of ports and of pairs such as {"127.0.0.1", 5672}`)
	})
}

// optionalListener converts the options of an HTTP listener that an empty list turns off.
func optionalListener(n node) {
	if n.isEmpty() {
		n.as(n.key + ".listener").emit("none")
		return
	}
	n.flatten()
}

func host(n node) {
	name, ok := hostText(n.value)
	if !ok {
		n.expected(`an address such as "127.0.0.1" or {127,0,0,1}`)
		return
	}
	n.emit(name)
}

// hostText converts a name, or a tuple with the 4 or 8 numbers of an IP address.
func hostText(term any) (string, bool) {
	switch term {
	case erlang.Atom("loopback"):
		return "127.0.0.1", true
	case erlang.Atom("any"):
		return "0.0.0.0", true
	}
	if address, ok := erlang.IPAddress(term); ok {
		return address.String(), true
	}
	name, ok := erlang.Characters(term)
	if !ok {
		name, ok = erlang.Text(term)
	}
	return name, ok && name != "" && !strings.Contains(name, ",")
}

// ciphers converts a list of cipher suites, or their names in one string with colons.
func ciphers(n node) {
	if names, is := n.value.(erlang.String); is {
		n.value = erlang.List(xslices.Map(strings.Split(string(names), ":"), func(name string) any { return erlang.String(name) }))
	}
	allowList(cipherSuite)(n)
}

// cipherSuite converts a name, {KeyExchange, Cipher, MAC, PRF} or a map with those parts.
func cipherSuite(n node) {
	parts := make(map[string]string)
	switch suite := n.value.(type) {
	case erlang.Tuple:
		for i, name := range []string{"key_exchange", "cipher", "mac", "prf"}[:min(4, len(suite))] {
			parts[name], _ = erlang.Text(suite[i])
		}
	case erlang.Map:
		n.eachOption(func(o node) { parts[o.word], _ = erlang.Text(o.value) })
	default:
		n.item()
		return
	}
	exchange, hash := parts["key_exchange"]+"_with_", parts["mac"]
	if parts["key_exchange"] == "any" { // TLS 1.3
		exchange = ""
	}
	if hash == "aead" || hash == "null" {
		hash = parts["prf"]
	}
	n.emit(strings.ToUpper("tls_" + exchange + parts["cipher"] + "_" + hash))
}

// revocationSources converts {Module, {internal, [{dir, Path}, {http, Timeout}]}}.
func revocationSources(n node) {
	const form = `{ssl_crl_hash_dir, {internal, [{dir, "/path"}]}}`
	module, handle, _ := erlang.Pair(n.value)
	_, sources, ok := erlang.Pair(handle)
	if !ok || (module != "ssl_crl_hash_dir" && module != "ssl_crl_cache") {
		n.expected(form)
		return
	}
	n.renamed("crl_sources").with(sources).eachItem(func(source node) {
		switch kind, value, _ := erlang.Pair(source.value); kind {
		case "dir":
			source.emit(kind)
			source.below("path", value).scalar()
		case "http":
			source.emit(kind)
		default:
			source.expected(form)
		}
	})
}

// authorities converts CA certificates that are not in a file. The system's certificates are the default.
func authorities(n node) {
	if n.value != callOf("public_key:cacerts_get") {
		n.as(n.key + ".1").emit("")
	}
}

func serverName(n node) {
	if n.value == erlang.Atom("disable") {
		n.value = erlang.Atom("none")
	}
	n.renamed("sni").flatten()
}

// hostnameCheck converts the usual way to accept wildcard certificates.
func hostnameCheck(n node) {
	n.eachOption(func(o node) {
		if o.word == "match_fun" && o.value == callOf("public_key:pkix_verify_hostname_match_fun") {
			n.renamed("hostname_verification").emit("wildcard")
			return
		}
		o.flatten()
	})
}
