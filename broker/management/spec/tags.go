package spec

import (
	"fmt"
	"slices"
	"strings"
	"unicode"

	"github.com/warrenmq/warren/internal/typed"
)

// knownTags lists the user tags that have an effect.
var knownTags = []string{"administrator", "monitoring", "policymaker", "management", "impersonator", "protected"}

// TagWarnings describes the probable mistakes in a user's tags. Other unknown tags cause no warning, because operators use them as labels.
func TagWarnings(tags []string) (warnings []string) {
	for _, tag := range tags {
		words := strings.FieldsFunc(tag, func(r rune) bool { return r == ',' || r == ';' || unicode.IsSpace(r) })
		hasKnown := slices.ContainsFunc(words, func(word string) bool { return slices.Contains(knownTags, word) })
		meant := typed.Nearest(tag, knownTags)
		switch {
		case meant != "":
			warnings = append(warnings, fmt.Sprintf("tag %.64q has no effect; did you mean %q?", tag, meant))
		case len(words) > 1 && (hasKnown || strings.Contains(tag, ",")):
			warnings = append(warnings, fmt.Sprintf("%.64q is one tag and has no effect; give each tag as a separate argument or list item", tag))
		}
	}
	return warnings[:min(len(warnings), maxTypos)]
}
