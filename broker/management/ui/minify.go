package ui

import (
	"bytes"
	"errors"
	"io"
	"path"
	"regexp"
	"strings"

	"github.com/tdewolff/parse/v2"
	"github.com/tdewolff/parse/v2/js"
)

// styleFiller matches the indentation of a style sheet, and the comments that fill exactly one line.
var styleFiller = regexp.MustCompile(`(?m)^[ \t]*/\*[^*\n]*\*/\n|^[ \t]+`)

// minified shrinks the UI's own scripts and style sheets. Vendored libraries are served unchanged, with their license comments.
func minified(name string, content []byte) ([]byte, error) {
	switch {
	case strings.Contains(name, "/vendor/"):
		return content, nil
	case path.Ext(name) == ".js":
		return minifiedScript(content)
	case path.Ext(name) == ".css":
		return styleFiller.ReplaceAll(content, nil), nil
	}
	return content, nil
}

// minifiedScript removes the comments and the white space between a script's tokens, and changes no token. It keeps the line breaks that could
// end a statement. A test checks that every script still has the same syntax tree.
func minifiedScript(script []byte) ([]byte, error) {
	lexer := js.NewLexer(parse.NewInputBytes(bytes.Clone(script)))
	var out []byte
	previous, newLine := js.SemicolonToken, false
	for {
		kind, text := lexer.Next()
		if (kind == js.DivToken || kind == js.DivEqToken) && !endsOperand(previous) {
			kind, text = lexer.RegExp()
		}
		switch kind {
		case js.ErrorToken:
			if errors.Is(lexer.Err(), io.EOF) {
				return out, nil
			}
			return nil, lexer.Err()
		case js.WhitespaceToken, js.CommentToken:
			continue
		case js.LineTerminatorToken, js.CommentLineTerminatorToken:
			newLine = true
			continue
		}
		switch {
		case newLine && endsOperand(previous):
			out = append(out, '\n')
		case len(out) > 0 && wouldMerge(out[len(out)-1], text[0]):
			out = append(out, ' ')
		}
		out = append(out, text...)
		previous, newLine = kind, false
	}
}

// endsOperand reports whether a token can be the last one of an operand. A slash after such a token is a division, not a regular expression.
func endsOperand(kind js.TokenType) bool {
	switch kind {
	case js.CloseParenToken, js.CloseBracketToken, js.CloseBraceToken, js.IncrToken, js.DecrToken:
		return true
	case js.TemplateStartToken, js.TemplateMiddleToken, js.ReturnToken:
		return false
	}
	return !js.IsPunctuator(kind) && !js.IsOperator(kind)
}

// wouldMerge reports whether two tokens that meet at these bytes need a space between them.
func wouldMerge(last, next byte) bool {
	if last == next && strings.IndexByte("+-/", last) >= 0 {
		return true
	}
	return js.IsIdentifierContinue([]byte{last}) && js.IsIdentifierContinue([]byte{next})
}
