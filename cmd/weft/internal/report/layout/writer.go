package layout

import "io"

// Wrapping returns a writer that passes text through [Wrap] if w is a terminal, and otherwise w. It holds nothing back,
// so a prompt appears at once, and a line must come in one write.
func Wrapping(w io.Writer) io.Writer {
	if Width(w) == 0 {
		return w
	}
	return wrappingWriter{Verbatim(w)}
}

// Verbatim undoes [Wrapping], for data and for text that has its own layout.
func Verbatim(w io.Writer) io.Writer {
	if wrapping, ok := w.(wrappingWriter); ok {
		return wrapping.terminal
	}
	return w
}

type wrappingWriter struct{ terminal io.Writer }

func (w wrappingWriter) Write(text []byte) (int, error) {
	if _, err := io.WriteString(w.terminal, Wrap(string(text), Width(w.terminal))); err != nil {
		return 0, err
	}
	return len(text), nil
}
