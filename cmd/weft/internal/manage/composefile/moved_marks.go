package composefile

import (
	"strings"

	"github.com/weftnet/weft/internal/lazyregexp"
)

// blockKey matches a line with a key and at most an anchor and a tag.
var blockKey = lazyregexp.New(`^[^#]*:( +[&!]\S+)* *$`)

// rejoinMarks returns marks to their keys. Formatters such as dclint move the comment after a key into its block.
func (d *document) rejoinMarks() {
	for i := len(d.lines) - 1; i > 0; i-- {
		key, comment := d.lines[i-1], d.lines[i]
		if comment.isCode() || comment.indent() <= key.indent() || !blockKey().MatchString(key.text) {
			continue
		}
		joined := key
		joined.text += " " + comment.content()
		if code, m, _ := joined.cutMark(d.author); m != "" && !strings.Contains(code, "#") {
			d.lines[i-1] = joined
			d.remove(i)
		}
	}
}
