package plugins

import (
	"errors"
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/warrenmq/warren/broker/tlsfiles"
)

// ParseFile returns the plugin names in an enabled_plugins file, which holds one Erlang list such as "[a,b].". It accepts the mistakes that
// have only one meaning: # comments, any quotes, missing or extra commas, and a missing period or pair of brackets. For anything else, it
// returns an error with the line number.
func ParseFile(file []byte) ([]string, error) {
	lines := strings.Split(strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(string(tlsfiles.DecodeText(file))), "\n")
	var list fileList
	for i, line := range lines {
		if err := list.readLine(i+1, comment.ReplaceAllString(line, "")); err != nil {
			return nil, fmt.Errorf("line %d: %w; write one list, such as [rabbitmq_mqtt,rabbitmq_stomp]. and start comments with %%", i+1, err)
		}
	}
	if list.openLine > 0 && !list.ended {
		return nil, fmt.Errorf("line %d: the list has no closing bracket; end it with \"].\"", list.openLine)
	}
	return list.names, nil
}

// fileList is the part of a plugin list that has been read.
type fileList struct {
	names    []string
	openLine int  // the line of the opening bracket, or 0
	ended    bool // by the closing bracket, or by a period if there are no brackets
}

func (l *fileList) readLine(number int, line string) error {
	if strings.Count(line, `'`)%2 != 0 || strings.Count(line, `"`)%2 != 0 {
		return errors.New("a quote is not closed")
	}
	for line != "" {
		r, size := utf8.DecodeRuneInString(line)
		switch {
		case unicode.IsSpace(r):
		case r == '.' && (l.ended || l.openLine == 0):
			l.ended = true
		case l.ended:
			return fmt.Errorf("unexpected %q after the end of the list", r)
		case r == '[' && l.openLine == 0 && len(l.names) == 0:
			l.openLine = number
		case r == ']' && l.openLine > 0:
			l.ended = true
		case r == ',' || r == '\'' || r == '"':
		case word.MatchString(line[:size]):
			name := word.FindString(line)
			l.names, size = append(l.names, name), len(name)
		default:
			return fmt.Errorf("unexpected %q", r)
		}
		line = line[size:]
	}
	return nil
}
