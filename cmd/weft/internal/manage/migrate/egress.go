package migrate

import (
	"github.com/weftnet/weft/cmd/weft/internal/manage/compare"
)

// chooseEgress adds egress=engine to the networks that need it. If they would lose something, the user has to choose.
func (p *Plan) chooseEgress(override map[string]network) error {
	plain := p.networksAfter(override)
	keys := map[string]string{}
	for key := range override {
		keys[p.config.networkName(key)] = key
	}
	scope := p.config.scope(p.options, p.rules)
	reasons := scope.EngineEgressReasons(sortedKeys(keys), plain, p.options.Egress)
	for name := range reasons {
		compare.SetEngineEgress(override[keys[name]].Options)
	}
	if p.options.Egress != "" {
		return nil
	}
	after := p.networksAfter(override)
	for _, name := range sortedKeys(reasons) {
		losses := scope.EngineEgressLosses(name, p.networksBefore(), plain, after)
		note, err := compare.EngineEgressNote(name, reasons[name], losses)
		if err != nil {
			return err
		}
		p.notef("%s", note)
	}
	return nil
}
