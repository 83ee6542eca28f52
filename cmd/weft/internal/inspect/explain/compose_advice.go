package explain

import "github.com/weftnet/weft/cmd/weft/internal/inspect/compose"

// networkAdvice returns advice about a network, with YAML in place of flags if Compose created the network.
func (f *Facts) networkAdvice(network, advice string) string {
	return compose.NetworkAdvice(advice, f.composeVersions[network])
}

// mtuAdvice is networkAdvice for the sender's network, or for the receiver's if the sender is no container.
func (f *Facts) mtuAdvice(advice string) string {
	e, ok := f.From.endpoint()
	if !ok {
		e, _ = f.To.endpoint()
	}
	return f.networkAdvice(e.NetworkName, advice)
}
