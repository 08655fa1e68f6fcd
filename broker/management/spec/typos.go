package spec

import (
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/warrenmq/warren/internal/broker/typed"
)

// maxTypos limits the warnings for one object, which an HTTP response carries in its headers.
const maxTypos = 5

// Typos returns a warning for each field that is one typo away from a known field, and for each x- argument outside "arguments". Other
// unknown fields cause no warning, because many clients send them. The prefix is the path of a nested object, such as "properties.".
func (f Object) Typos(prefix string, known []string) (warnings []string) {
	for name, value := range f {
		meant := typed.Nearest(name, known)
		switch {
		case meant != "" && !reflect.DeepEqual(value, f[meant]): // nothing is lost if both spellings have the same value
			warnings = append(warnings, fmt.Sprintf("unknown field %.64q is ignored; did you mean %q?", prefix+name, prefix+meant))
		case strings.HasPrefix(name, "x-") && slices.Contains(known, "arguments"):
			warnings = append(warnings, fmt.Sprintf(`unknown field %.64q is ignored; put it in "arguments"`, prefix+name))
		}
	}
	slices.Sort(warnings)
	return warnings[:min(len(warnings), maxTypos)]
}
