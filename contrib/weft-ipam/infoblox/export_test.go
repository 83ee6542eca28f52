package infoblox

import (
	"github.com/weftnet/weft/contrib/weft-ipam/ledger"
	"github.com/weftnet/weft/contrib/weft-ipam/rest"
)

// NewBatchCreator returns a grid without a ledger.
func NewBatchCreator(api *rest.Client) ledger.BatchCreator { return &system{api: api} }
