package ctl

import (
	"encoding/json"
	"regexp"
	"slices"
	"strings"
)

const hidden = "(hidden)"

// jsonURI matches a URI inside a JSON string, and captures the scheme and the rest separately. Slashes may be escaped.
var jsonURI = regexp.MustCompile(`(\w+:\\?/\\?/)((?:[^"\\]|\\.)*)`)

// hideURISecrets removes credentials and query strings from the URIs in a JSON value. In invalid JSON, the end of a URI cannot be found
// reliably, so the whole value is hidden.
func hideURISecrets(value string) string {
	if jsonURI.MatchString(value) && strings.ContainsAny(value, "@?") && !json.Valid([]byte(value)) {
		return hidden
	}
	return jsonURI.ReplaceAllStringFunc(value, func(uri string) string {
		parts := jsonURI.FindStringSubmatch(uri)
		scheme := parts[1]
		address, query, hasQuery := strings.Cut(parts[2], "?")
		if strings.Contains(query, "@") { // an "@" after the "?" suggests a password that contains "?", so hide everything after the scheme
			return scheme + hidden
		}
		if at := strings.LastIndex(address, "@"); at >= 0 {
			address = hidden + address[at:]
		}
		if hasQuery {
			address += "?" + hidden
		}
		return scheme + address
	})
}

// hidePasswords redacts the arguments for use in an error message. It hides the value of --password and any address that may contain a
// password. It hides the whole address, because the password cannot be located in a malformed address.
func hidePasswords(args []string) []string {
	shown := slices.Clone(args)
	for i, arg := range args {
		flag, value, inline := strings.Cut(arg, "=")
		prefix := flag + "="
		if !inline || !strings.HasPrefix(arg, "--") {
			flag, value, prefix = "", arg, ""
			if i > 0 {
				flag = args[i-1]
			}
		}
		scheme, _, _ := strings.Cut(value, "://")
		isAddress := slices.Contains([]string{"--url", "--from", "--from-amqp", "--from-stream", "--to-amqp"}, flag) ||
			slices.Contains([]string{"http", "https", "amqp", "amqps"}, scheme)
		if flag == "--password" || (isAddress && strings.ContainsAny(value, "@?")) {
			shown[i] = prefix + hidden
		} else {
			shown[i] = hideURISecrets(arg)
		}
	}
	return shown
}
