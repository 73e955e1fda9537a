package console

import (
	"net/url"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/engine/problem"
)

// problemLook is what the console adds to a row of problem.Table.
type problemLook struct {
	heading string // a key of words
	pages   problemPages
	// text and remedy translate those of the row into Spanish.
	text, remedy string
}

// problemPages lead to the details of one problem, and of all of its kind.
type problemPages struct {
	of  func(*pb.Problem) string
	all string
}

func lookOf(found *pb.Problem) problemLook {
	if look, isKnown := problemLooks[problem.Kind(found.GetKind())]; isKnown {
		return look
	}
	return problemLook{heading: "Balancer", pages: toCluster} // another balancer has a later release
}

var (
	toNothing = problemPages{of: func(*pb.Problem) string { return "" }}
	toCluster = problemPages{func(*pb.Problem) string { return "/console/cluster" }, "/console/cluster"}

	toFunction = problemPages{func(p *pb.Problem) string { return functionPath(p.GetFunction()) }, "/console/functions"}
	toLimits   = problemPages{func(p *pb.Problem) string { return limitsPath(p.GetFunction()) }, "/console/functions"}
	toQueue    = problemPages{func(p *pb.Problem) string {
		if occupant := detail(p, "occupant").GetText(); occupant != "" {
			return tasksPath(occupant, "RUNNING")
		}
		if detail(p, "limited").GetFlag() {
			return limitsPath(p.GetFunction())
		}
		return functionPath(p.GetFunction())
	}, "/console/functions"}

	toWorker = problemPages{func(p *pb.Problem) string {
		return workerPath(&pb.Worker{WorkerId: p.GetSubject(), Node: p.GetNode()})
	}, "/console/workers"}
	toTasksOfWorker = problemPages{func(p *pb.Problem) string {
		return (&filter{Worker: p.GetSubject()}).withChildren().path()
	}, "/console/workers"}

	toTask     = problemPages{func(p *pb.Problem) string { return taskPath(p.GetSubject()) }, "/console/failures"}
	toFailures = problemPages{func(p *pb.Problem) string {
		if detail(p, "failed") == nil {
			return tasksPath(p.GetFunction(), "EXPIRED")
		}
		return tasksPath(p.GetFunction(), "FAILED")
	}, "/console/failures"}
	toRetries = problemPages{func(p *pb.Problem) string {
		return tasksPath(p.GetFunction(), "SCHEDULED")
	}, tasksPath("", "SCHEDULED")}
	toExample = problemPages{func(p *pb.Problem) string {
		return taskPath(detail(p, "task_id").GetText())
	}, tasksPath("", "SCHEDULED")}
	toSchedule = problemPages{func(p *pb.Problem) string {
		return "/console/schedule?id=" + url.QueryEscape(p.GetSubject())
	}, "/console/schedules"}
)

// Parts of several translations.
const (
	esRepairStore  = "repare el almacén; el balanceador lo reintenta por sí solo"
	esReachWorkers = "arranque todos los balanceadores con --link store, o conecte los trabajadores a cada uno"
	esCommonCauses = "{{if .timed_out}}a qué espera el código, el plazo, y si los trabajadores tienen demasiadas plazas" +
		"{{else}}el código, los servicios que usa, y los datos{{end}}"
	esNoWorker = "{{if .workers_paused}}los trabajadores de {{.function}} están en pausa" +
		"{{else if .lacks_relay}}ningún trabajador de este balanceador acepta los flujos de {{.function}}" +
		"{{else}}ningún trabajador ofrece {{.function}}{{end}}"
	esLastWorker  = "{{with .last_worker}}; el último trabajador en irse fue {{.}}, hace {{$.left_ago}}{{end}}"
	esBringWorker = "{{if .workers_paused}}vea en sus registros por qué no están listos sus servidores" +
		"{{else if .lacks_relay}}conecte a cada balanceador un trabajador que sirva flujos, pues estos no cruzan el enlace" +
		"{{else if .server}}arranque un trabajador con --forward {{.server}}=URL{{else}}"
	esWaiting = "; tareas en espera: {{.count}}, la más antigua desde hace {{.waited}}"
)

// problemLooks has an entry for each row of problem.Table.
var problemLooks = map[problem.Kind]problemLook{
	problem.StoreFails: {
		"StoreKind", toCluster, "el almacén falla y no se pueden encolar tareas: {{.error}}",
		"libere espacio, repare el disco o arranque la base de datos; el balanceador lo reintenta por sí solo",
	},
	problem.Stopping: {
		"Balancer", toCluster, "el balanceador se está deteniendo y no acepta tareas nuevas", "espere a su sucesor, o arranque uno",
	},
	problem.Starved: {
		"Balancer", toNothing,
		"las señales del balanceador llegan {{.late}} tarde junto a {{.handlers}} tareas en curso, y un trabajo puede ejecutarse dos veces",
		"si calculan mucho, reduzca worker.Options.Slots",
	},
	problem.CutOff: {
		"StoreKind", toCluster, "el balanceador ha perdido el almacén: otros pueden haber continuado las tareas que aún cuenta",
		"repare la base de datos, o la conexión con ella",
	},
	problem.Unadopted: {
		"Balancer", toCluster, "tareas que esperan a que un balanceador las adopte: {{.count}}",
		"revise los registros de los balanceadores, o arranque otro",
	},
	problem.LinkFails: {
		"LinkKind", toCluster, "no se intercambian tareas con otros balanceadores: {{.error}}",
		"en la máquina del balanceador, ejecute reparto doctor con --rabbitmq URL, o con --database URL si el enlace va por el almacén",
	},
	problem.PeerSilent: {
		"LinkKind", toCluster, "el balanceador {{.subject}} no responde por el enlace", "revise el registro de ese balanceador",
	},
	problem.BalancerSilent: {
		"Balancer", toCluster, "el balanceador {{.subject}} no responde por la base de datos",
		"revise el registro de ese balanceador, y el de este",
	},
	problem.Stranded: {
		"WaitingKind", toFunction,
		"las tareas de {{.function}} no encuentran trabajador: los suyos están en otros balanceadores, y no hay enlace" + esWaiting,
		esReachWorkers,
	},
	problem.NoWorkersHere: {
		"Balancer", toCluster,
		"todos los trabajadores están en otros balanceadores y no hay enlace, así que las tareas que lleguen aquí no tendrán ninguno",
		esReachWorkers,
	},

	problem.Adoption: {
		"Balancer", toCluster, "no se pueden adoptar las tareas del diario {{.subject}}: {{.error}}",
		"{{if .shared_id}}espere a las tareas enviadas, o termine sus llamadas{{else}}" + esRepairStore + "{{end}}",
	},
	problem.Memory: {
		"Balancer", toCluster,
		"{{if .function}}las tareas de {{.function}} esperan, porque los pasos de las que están en curso llenan la memoria" +
			"{{else if .error}}no se pueden leer las tareas del balanceador {{.balancer}} para adoptarlas: {{.error}}" +
			"{{else}}las tareas del balanceador {{.balancer}} esperan su adopción: las que deben estar en memoria necesitan " +
			"{{.needed_mib}} MiB, y a este le faltan {{.missing_mib}} MiB{{end}}",
		"{{if .function}}suba --memory, o espere a que terminen{{else if .error}}" + esRepairStore +
			"{{else}}arranque de nuevo ese balanceador, u otro con igual --memory{{end}}",
	},
	problem.Backlog: {"Balancer", toCluster, "no se pueden leer del almacén las tareas en espera: {{.error}}", esRepairStore},
	problem.Home: {
		"Balancer", toCluster,
		`la sede de {{.function}} {{if eq .state "unheld"}}no está en ningún balanceador` +
			`{{else if eq .state "loading"}}aún se está cargando{{else}}está en el balanceador {{.balancer}}, que ` +
			`{{if eq .state "unrenewed"}}no la renueva{{else}}no ha respondido{{end}}{{end}}`,
		`{{if eq .state "unheld"}}revise el registro; un balanceador la toma salvo que se detenga o no pueda escribir en el almacén` +
			`{{else if eq .state "loading"}}espere a la adopción` +
			`{{else if eq .state "unrenewed"}}reinicie ese balanceador, o espere a que otro adopte sus tareas` +
			`{{else}}revise el registro de ese balanceador{{end}}`,
	},
	problem.Payloads: {
		"Balancer", toCluster, "no se pueden leer los datos o las entradas de {{.function}}: {{.error}}",
		"{{if .in_blob_store}}revise el almacén de objetos; el balanceador lo reintenta por sí solo{{else}}" + esRepairStore + "{{end}}",
	},
	problem.Dependencies: {
		"Balancer", toCluster, "no se pueden leer las dependencias de las tareas en espera: {{.error}}", esRepairStore,
	},
	problem.Mail: {"Balancer", toCluster, "no se pueden leer los mensajes de otros balanceadores: {{.error}}", esRepairStore},
	problem.Runs: {
		"Balancer", toCluster, "las ejecuciones de {{.function}} se retrasan, porque se rechazan sus pasos o sus hijas: {{.error}}",
		"suba ese límite, o espere a que terminen otras tareas",
	},
	problem.Relatives: {
		"Balancer", toCluster, "hay tareas que no pueden saber que sus madres, hijas o limpiezas han terminado: {{.error}}",
		"repare el almacén, o arranque el balanceador que falta; este lo reintenta por sí solo",
	},
	problem.Link: {
		"LinkKind", toCluster,
		"hay balanceadores de esta base de datos fuera de su enlace, y sus tareas no llegan a los trabajadores de los demás: {{.subject}}",
		"arranque cada reparto-balancer de esta base de datos con --link store",
	},
	problem.Isolation: {
		"Balancer", toCluster,
		"las tareas de {{.function}} esperan aisladas: sus procesos se perdieron varias veces, y empiezan de una en una " +
			"para ver si alguna es la causa",
		"espere; si ninguna es la causa, detenga sus procesos con SIGTERM, y deje que sus trabajadores terminen",
	},
	problem.Restarts: {
		"Balancer", toCluster,
		"este balanceador se reinicia una y otra vez, y cada vez sus tareas en curso vuelven a esperar a sus trabajadores",
		"averigüe por qué termina su proceso, o arranque otro, que asumirá las tareas",
	},
	problem.Notifications: {
		"StoreKind", toNothing,
		"la cola de notificaciones de PostgreSQL está al {{.percent}} %, porque un oyente está atascado; al 100 %, los " +
			"balanceadores no pueden pasarse tareas ni cambiar ajustes{{with .suspects}}; el oyente puede ser {{.}}{{end}}",
		"busque la sesión que ejecutó LISTEN y sigue en una transacción o no lee nada, en cualquier base de datos del " +
			"servidor, y termínela con SELECT pg_terminate_backend(PID)",
	},
	problem.Outbox: {
		"StoreKind", toNothing,
		`{{if eq .state "unrelayed"}}hay filas en el outbox, y ningún relé las mueve: la más antigua, de la tarea {{.task_id}}, desde {{.since}}` +
			`{{else if eq .state "locked"}}la sesión {{.session}} del usuario {{.user}} bloquea el outbox` +
			`{{else if eq .state "refused"}}{{if .signal}}la señal {{printf "%q" .signal}} para {{.task_id}}` +
			`{{else}}la tarea {{.task_id}} de {{.function}}{{end}} fue rechazada, y sigue en el outbox: {{.error}}` +
			`{{else if eq .state "more_refused"}}más filas rechazadas en el outbox: {{.count}}` +
			`{{else if eq .state "late"}}filas que esperan en el outbox: {{.count}}, la más antigua desde {{.since}}; ` +
			`{{or .error "ningún relé da abasto"}}` +
			`{{else}}el relé del outbox falla: {{.error}}{{end}}`,
		`{{if eq .state "unrelayed"}}arranque el balanceador como "reparto-balancer --outbox"; si el relé es otro proceso, revise su registro` +
			`{{else if eq .state "locked"}}deje que acabe su transacción, o termínela con SELECT pg_terminate_backend({{.session}})` +
			`{{else if eq .state "refused"}}elimine la causa y ejecute "reparto-outbox retry --from URL ID", ` +
			`o borre la fila con "reparto-outbox discard --from URL ID"` +
			`{{else if eq .state "more_refused"}}lístelas con "reparto-outbox status URL"` +
			`{{else if eq .state "late"}}compruebe que hay un relé, como su aplicación o "reparto-balancer --outbox", ` +
			`y elimine la causa que registra; las filas seguirán solas` +
			`{{else}}elimine esa causa; las filas esperan, y el relé lo reintenta por sí solo{{end}}`,
	},
	problem.DistantRows: {
		"StoreKind", toNothing, "filas que esperan en el outbox porque su hora queda muy lejos: {{.count}}",
		`no hace falta nada, pues llegan antes de su hora; "reparto-outbox discard --from URL ID" retira una`,
	},

	problem.Overloaded: {
		"OverloadKind", toFunction,
		"{{.function}} está sobrecargada: sus llamadas esperan unos {{.waited}}, y empiezan demasiado tarde" +
			"{{if .hung_up}}; los clientes cuelgan antes de su plazo{{end}}",
		"{{if .hung_up}}haga que los clientes envíen su plazo en vez de solo colgar; {{end}}" +
			"añada trabajadores, o termine las llamadas que empezarían tarde",
	},
	problem.TooManySlots: {
		"OverloadKind", toFunction,
		"{{.function}} está sobrecargada: sus llamadas esperan en trabajadores con demasiadas plazas. {{.worker_id}} tiene " +
			"{{.slots}}; una llamada tarda {{.took_alone}} en uno libre, y ahora {{.took_lately}}",
		"dé a cada trabajador tantas plazas como ejecuta a la vez. Por sus tiempos, entre todos ejecutan unas " +
			"{{.max_running}}, así que hasta entonces retenga las demás llamadas en el balanceador",
	},
	problem.MaxWait: {
		"OverloadKind", toFunction, "{{.function}}: hay llamadas que alcanzan el max-wait de {{.max_wait}}, y terminan sin empezar",
		"si dura, añada trabajadores, o suba el límite que las retiene; busque también tareas largas que ocupen las plazas",
	},
	problem.FunctionFailing: {
		"FailuresKind", toFunction, "{{.function}} está fallando: cinco tareas seguidas, y ningún trabajador ha acertado después",
		"revise " + esCommonCauses,
	},
	problem.WorkerFailing: {
		"Worker", toWorker, "{{.subject}} está fallando: cinco o más tareas seguidas de {{.function}}, mientras otros funcionan",
		"mire su registro; si está sano, revise " + esCommonCauses + ". Si no, repárelo o retírelo",
	},
	problem.Unserved: {
		"Calls", toFunction,
		"{{if .paused}}{{.function}} está en pausa{{else}}" + esNoWorker + "{{end}}, y sus llamadas se pierden" + esLastWorker,
		"{{if .paused}}reanúdela{{else}}" + esBringWorker +
			"arranque un trabajador que la ofrezca, o vea por qué se fueron los suyos{{end}}{{end}}",
	},
	problem.Timeouts: {
		"Calls", toFunction, "{{.function}}: más de un quinto de sus llamadas agota su plazo",
		"busque trabajadores lentos o atascados; si no hay, añada más, o alargue el plazo",
	},
	problem.Refusing: {
		"Calls", toLimits, "{{.function}}: un límite ha rechazado {{.refused}} de sus {{.calls}} llamadas del último minuto",
		"envíe menos llamadas, añada trabajadores, o suba el límite que nombra el error. Para ver los límites de la función",
	},
	problem.Denied: {
		"Calls", toFunction,
		"{{.function}}: sus servidores han denegado las últimas {{.count}} peticiones, la más reciente con el estado {{.status}}",
		"revise la clave que esperan los servidores. Nunca reciben el token de un cliente para el balanceador, así que dé " +
			"su propia clave a los trabajadores que les reenvían",
	},
	problem.ServerDenies: {
		"Calls", toFunction,
		"{{.function}}: el servidor de {{.subject}} ha denegado sus últimas {{.count}} peticiones, la más reciente con el " +
			"estado {{.status}}, mientras otros servidores aceptan a los mismos clientes",
		"dé a ese servidor la misma clave que a los demás, y revise la que envía su trabajador. Si no, retírelo",
	},
	problem.ServerErrors: {
		"FailuresKind", toFunction,
		"{{.function}}: {{if .subject}}el servidor de {{.subject}} ha fallado{{else}}sus servidores han fallado{{end}} " +
			"{{.count}} de {{.requests}} peticiones recientes, la última con el estado {{.status}}" +
			"{{if .subject}}, mientras otros servidores van mucho mejor{{end}}",
		"{{if .subject}}mire el registro de ese servidor, y repárelo o retírelo" +
			"{{else}}mire los registros de los servidores, y revise los servicios que usan y las peticiones{{end}}",
	},

	problem.NoWorker: {
		"WaitingKind", toFunction, esNoWorker + esLastWorker + esWaiting,
		esBringWorker + "arranque un trabajador con exactamente este nombre de función, o cancele las tareas{{end}}",
	},
	problem.Oversized: {
		"WaitingKind", toFunction,
		"la tarea {{.task_id}} de {{.function}} espera: tiene {{.bytes}} bytes, y ningún trabajador acepta más de {{.limit}}",
		"arranque un trabajador que acepte más (reparto-worker --max-payload, MaxPayload en Go, max_payload en Python, " +
			"maxPayload en TypeScript)",
	},
	problem.SessionsWait: {
		"Worker", toWorker,
		"{{.function}}: el servidor de {{.subject}} no está listo, y ningún otro puede atender sus sesiones" + esWaiting,
		"vuelva a arrancar ese servidor, o detenga su trabajador para que otro servidor atienda a estos clientes",
	},
	problem.SlotsHeld: {
		"Worker", toWorker,
		"{{.function}}: hay peticiones abiertas que ocupan todas las plazas de {{.subject}} desde hace {{.held_for}}; " +
			"sus plazas: {{.slots}}" + esWaiting,
		"suba el valor de --slots de ese trabajador. Cada WebSocket o flujo de eventos ocupa una plaza, y un cliente " +
			"MCP necesita tres cuando una herramienta le hace una pregunta",
	},
	problem.QueueGrowing: {
		"WaitingKind", toQueue, "la cola de {{.function}} no deja de crecer, {{.growth}} más en medio minuto" + esWaiting,
		"{{if .limited}}suba el límite que retiene las tareas{{else}}añada trabajadores{{end}}, o envíe menos tareas",
	},
	problem.Paused: {"WaitingKind", toFunction, "{{.function}} está en pausa" + esWaiting, "cuando deban ejecutarse, reanúdela"},
	problem.LongWait: {
		"WaitingKind", toQueue,
		"{{if .limited}}{{.function}} está en su límite{{else}}los trabajadores de {{.function}} van con retraso{{end}}" +
			esWaiting + "{{with .occupant}}; {{.}} ocupa sus plazas, una desde hace {{$.occupied_for}}{{end}}",
		"si es demasiado, {{if .limited}}suba el límite{{else}}añada trabajadores{{end}}",
	},
	problem.RelayedSettings: {
		"Calls", toFunction,
		"{{if .paused}}la pausa de {{.function}} no tiene{{else}}los límites de {{.function}} no tienen{{end}} efecto, " +
			"porque sus llamadas van a la ruta {{.route}}",
		"{{if .paused}}pause{{else}}limite{{end}} la ruta. Si el método es unario, active la reflexión de su servidor " +
			"y reinicie el trabajador",
	},

	problem.HungHandlers: {
		"Worker", toWorker,
		"{{.subject}}: hay tareas atascadas en {{.count}} de {{.slots}} plazas{{with .function}} ({{.}}){{end}}" +
			"{{with .task_id}}, y la tarea {{.}} espera a una{{end}}",
		"si persiste, reinicie el trabajador; luego haga que el código termine al cancelarse, ejecútelo en un proceso, " +
			"o permita reintentarlo mientras corre",
	},
	problem.WorkerLost: {
		"Worker", toTasksOfWorker,
		"{{.subject}}, desde {{.host}}, se cae una y otra vez: perdido {{.count}} veces en la última hora, la última hace {{.ago}} (" +
			`{{if eq .reason "broken"}}su conexión se cortó{{else if eq .reason "silent"}}dejó de dar señal` +
			`{{else if eq .reason "not_reading"}}dejó de leer{{else}}otro trabajador tomó su id{{end}})`,
		"revise su registro y su límite de memoria, los plazos de los proxies, y si dos trabajadores tienen el mismo id",
	},

	problem.CleanUpFailed: {
		"CleanUpKind", toTask,
		"la limpieza {{.name}} de la tarea {{.parent_id}} ha fallado, así que su trabajo puede no haberse deshecho",
		"deshágalo a mano, o elimine la causa y reintente la limpieza. Para ver la causa",
	},
	problem.TasksFailed: {
		"FailuresKind", toFailures,
		`{{.function}}: {{with .failed}}{{.}} {{if eq . "1"}}tarea fallida{{else}}tareas fallidas{{end}}{{end}}` +
			`{{if and .failed .expired}}, {{end}}` +
			`{{with .expired}}{{.}} {{if eq . "1"}}tarea caducada{{else}}tareas caducadas{{end}}{{end}} en la última hora` +
			"{{with .children}}. Tareas hijas entre ellas, que cuentan con sus ejecuciones: {{.}}{{end}}",
		"elimine la causa, y luego reinténtelas o bórrelas. Para listarlas",
	},
	problem.KeptFailure: {
		"FailedSteps", toExample,
		"{{.function}}: tareas como {{.task_id}} se reintentan o se posponen, y solo repiten el fallo conservado de " +
			"{{.subject}}, que no se vuelve a llamar",
		"si nada más ha hecho el trabajo del paso, despliéguelo con la opción RepeatFailure en Go, decision=False en " +
			"Python o decision: false en TypeScript, para que el siguiente intento lo llame; o cancele cada tarea y " +
			"reinténtela con --repeat y el nombre del paso. Para ver los comandos",
	},
	problem.Retrying: {
		"Retried", toRetries, "{{.function}}: tareas que esperan otro intento tras un fallo: {{.count}}",
		"si el error no pasa solo, elimine su causa",
	},
	problem.ScheduleFailing: {
		"Schedule", toSchedule,
		"{{.subject}}: {{with .blocked}}bloqueada ({{.}}){{end}}{{if and .blocked .failures}}; {{end}}" +
			`{{with .failures}}{{if eq . "1"}}la última ejecución falló{{else}}las últimas {{.}} ejecuciones fallaron{{end}}{{end}}` +
			"{{if .paused}}; en pausa por fallos{{end}}",
		"elimine la causa{{if .paused}}, y reanude la programación{{end}}. Para ver sus ejecuciones",
	},
	problem.ScheduleSkipping: {
		"Schedule", toSchedule,
		`{{.subject}}: {{.count}} {{if eq .count "1"}}ejecución omitida{{else}}ejecuciones omitidas{{end}} ({{if .error}}{{.error}}` +
			`{{else if eq .reason "overlap"}}una ejecución anterior no había terminado{{else if eq .reason "late"}}se pasó la hora` +
			"{{else}}la tarea fue rechazada{{end}})",
		"si esas ejecuciones importan, cambie su overlap o su catch-up. Para verlas",
	},
	problem.UploadsRefused: {
		"StoreKind", toNothing, "se rechazan las subidas de {{.bytes}} bytes: {{.error}}",
		"elimine esa causa. Si el almacén de objetos está lleno, borre tareas terminadas y libere después sus objetos",
	},
	problem.ForeignObjects: {
		"StoreKind", toNothing,
		"el almacén de objetos tiene objetos de otro almacén, que este balanceador nunca borra: {{.count}}, con {{.bytes}} bytes",
		"si otro almacén aún lo usa, déjelos. Si no, como tras una restauración, bórrelos",
	},
}
