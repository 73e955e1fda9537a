package main

import "context"

// runLoad is one column of the table of runs.
type runLoad struct {
	title    string
	Callers  int
	Children int // of each run; 0: it has steps instead
}

// runOrder is the configuration of drivers/runs/main.mjs and drivers/runs.py.
type runOrder struct {
	Loads     []runLoad
	Driver    string
	Addresses []string
	Warmup    []runLoad // they run together
	WarmupMs  int64
	WindowMs  int64 // how long new runs begin
	LimitMs   int64 // after this time, unfinished runs count by the share that they have done
}

// runsTable compares steps and children with engines for durable execution.
func runsTable(z scale) table {
	one := runLoad{"runs, 1 at a time", 1, 0}
	many := runLoad{"runs, 1,000 at a time", z.count(1000), 0}
	children := runLoad{"children, 1,000 of one parent", 1, z.count(1000)}
	t := table{
		name: "runs", head: "system | syncs",
		columns: []column{{one.title, count}, {many.title, count}, {children.title, count}},
	}
	windowMs := z.time(windowTime).Milliseconds()
	fewChildren := runLoad{Callers: 1, Children: z.count(100)}
	// Many runs come last, because those that reach the limit go on.
	all := runOrder{
		Loads: []runLoad{one, children, many}, WindowMs: windowMs, LimitMs: max(3*windowMs, 15_000),
		Warmup: []runLoad{{Callers: z.count(100)}, fewChildren}, WarmupMs: z.time(warmupTime).Milliseconds(),
	}
	for _, e := range engines {
		o := all
		o.Driver = e.driver
		if e.driver == "temporal" { // with many runs, its rate varies more than twentyfold
			o.Loads = []runLoad{one, children}
			o.Warmup = []runLoad{{Callers: 4}, fewChildren}
		}
		t.rows = append(t.rows, row{
			name: e.name + " | " + e.syncing, trials: []trial{o.trial(e.start, node("runs/main.mjs"))},
			compared: e.driver == "reparto",
		})
	}
	// The other SDKs are only compared with the previous release, and have no compiler to warm up.
	all.WarmupMs /= 3
	all.WindowMs /= 2
	inPython := all.trial((*stage).balancer, python("runs.py"))
	t.rows = append(t.rows,
		row{name: "Reparto in Go | always", trials: []trial{all.inGo}, compared: true, unlisted: true},
		row{name: "Reparto in Python | always", trials: []trial{inPython}, compared: true, unlisted: true},
	)
	return t
}

func (o runOrder) trial(start starter, d driver) trial {
	return func(ctx context.Context, s *stage) (cells, error) {
		if err := start(s, ctx); err != nil {
			return nil, err
		}
		o.Addresses = s.addresses
		p, err := s.play(d, o)
		if err != nil {
			return nil, err
		}
		measured := cells{}
		for _, l := range o.Loads {
			var rate float64
			if err := p.expect("rate", &rate); err != nil {
				return measured, err
			}
			measured[l.title] = rate
		}
		return measured, nil
	}
}
