package record

import "github.com/weftnet/weft/internal/allowlist"

func setEgressAllow(s *settings, v string) (err error) {
	s.EgressAllow, err = allowlist.Parse(v)
	return err
}
