// Package docs checks the manual's links and runs its commands.
//
// A page's shell blocks run in order in one shell, against a three-node cluster. The README and the "Getting started" page use the cluster
// started by `make run`. If another test covers a block, a comment above the block names that test:
//
//	<!-- shown by: proof elastic -->
package docs

import "strings"

// Block is a fenced code block.
type Block struct {
	Language string
	Text     string
	ShownBy  string // the test elsewhere that covers the block; empty if this package runs the block
}

// Blocks returns the code blocks of a Markdown document.
func Blocks(document string) []Block {
	var blocks []Block
	inside, shownBy := false, ""
	for line := range strings.Lines(document) {
		language, fence := strings.CutPrefix(line, "```")
		by, comment := strings.CutPrefix(line, "<!-- shown by:")
		switch {
		case fence && inside:
			inside, shownBy = false, ""
		case fence:
			blocks = append(blocks, Block{Language: strings.TrimSpace(language), ShownBy: shownBy})
			inside = true
		case inside:
			blocks[len(blocks)-1].Text += line
		case comment:
			shownBy = strings.TrimSpace(strings.TrimSuffix(strings.TrimSpace(by), "-->"))
		}
	}
	return blocks
}
