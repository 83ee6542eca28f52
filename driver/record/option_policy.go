package record

import "github.com/weftnet/weft/driver/policy"

func setPolicy(s *settings, v string) (err error) {
	s.Policy.Closed, err = policy.ParseDefault(v)
	return err
}

func setRules(field func(*settings) *[]policy.Rule) func(*settings, string) error {
	return func(s *settings, v string) (err error) {
		*field(s), err = policy.ParseRules(v)
		return err
	}
}

func setEgressPolicy(s *settings, v string) (err error) {
	s.Policy.Egress, err = policy.ParseEgress(v)
	return err
}

func setGroups(s *settings, v string) (err error) {
	s.Groups, err = policy.ParseGroups(v)
	return err
}

func setEndpointGroups(o *EndpointOptions, v string) (err error) {
	o.Groups, err = policy.ParseGroups(v)
	return err
}
