package s3

import (
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"github.com/minio/minio-go/v7/pkg/credentials"
)

const (
	redacted = "[redacted]"
	// maxReason leaves room for a refusal by Amazon S3, which names a role, an action, a resource and a policy.
	maxReason = 600
	// secretFragment is the length from which a part of a secret is recognized, because stores truncate and wrap what they repeat.
	secretFragment = 12
)

// signedParts matches what identifies or signs a request, whatever its credentials are. It applies to lowercase text.
var signedParts = regexp.MustCompile(`(credential|signature|security-token)(=|%3d)|security-token: ?\S+|[0-9a-f]{64}|\ba[ks]ia[a-z0-9]{16}\b`)

// withoutSecrets prepares a store's text for a log line. It replaces each word that repeats credentials or a part of a signed request.
func withoutSecrets(text string, used []credentials.Value) string {
	// The text is cut again after the search, so that the cut cannot hide the start of a secret from it.
	words := strings.FieldsFunc(fmt.Sprintf("%.*s", 2*maxReason, text), func(r rune) bool { return r == ' ' || !unicode.IsPrint(r) })
	secret := secretBytes(strings.ToLower(strings.Join(words, " ")), used)
	var kept []string
	for offset := 0; len(words) > 0 && offset < maxReason; words = words[1:] {
		word, end := words[0], offset+len(strings.ToLower(words[0]))
		if slices.Contains(secret[offset:end], true) {
			word = redacted
		}
		kept, offset = append(kept, word), end+1
	}
	return fmt.Sprintf("%.*s", maxReason, strings.Join(kept, " "))
}

// secretBytes marks the bytes of a lowercase text that belong to a secret.
func secretBytes(text string, used []credentials.Value) []bool {
	marks := make([]bool, len(text))
	mark := func(start, end int) {
		for i := start; i < end; i++ {
			marks[i] = true
		}
	}
	for _, match := range signedParts.FindAllStringIndex(text, -1) {
		mark(match[0], match[1])
	}
	for _, v := range used {
		for _, secret := range []string{v.AccessKeyID, v.SecretAccessKey, v.SessionToken} {
			for _, form := range []string{strings.ToLower(secret), strings.ToLower(url.QueryEscape(secret))} {
				n := min(len(form), secretFragment)
				for i := 0; n > 0 && i+n <= len(text); i++ {
					if strings.Contains(form, text[i:i+n]) {
						mark(i, i+n)
					}
				}
			}
		}
	}
	return marks
}
