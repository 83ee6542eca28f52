package project

import (
	"github.com/weftnet/weft/cmd/weft/internal/manage/compare"
	"github.com/weftnet/weft/cmd/weft/internal/steps"
)

// externalAdvice returns a sentence on how to move an external network, with a space before it, or "".
func (o Options) externalAdvice(n compare.Network) string {
	if !n.BuiltIn() || n.Driver == "overlay" || n.Name == "bridge" {
		return ""
	}
	if project := n.Labels[labelPrefix+"project"]; project != "" {
		return " It moves with the project " + project + "."
	}
	args := []string{"migrate", "--network", n.Name}
	if o.Plugin != "" {
		args = append(args, "--plugin", o.Plugin)
	}
	return " To move it, type: " + o.Sudo + steps.Line("weft", args...)
}
