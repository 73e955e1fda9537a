package dispatch

import "context"

// Previews returns the beginnings of the payloads of stored tasks. The error is a *StoreError.
func (d *Dispatcher) Previews(ctx context.Context, ids []string) (map[string][]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, d.opt.StoreLimit)
	defer cancel()
	found, err := d.opt.Store.Previews(ctx, ids)
	if err != nil {
		return nil, &StoreError{err}
	}
	return found, nil
}
