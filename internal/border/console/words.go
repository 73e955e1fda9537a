package console

import (
	"maps"
	"net/http"
	"strings"
)

// text is a word or sentence in each language. A missing translation does not compile.
type text struct{ en, es string }

// words are all texts of the pages. Templates use them as {{.T.Key}}.
var words = func() map[string]text {
	all := maps.Clone(commonWords)
	maps.Copy(all, formWords)
	maps.Copy(all, problemWords)
	maps.Copy(all, poolWords)
	maps.Copy(all, taskWords)
	maps.Copy(all, runWords)
	maps.Copy(all, findWords)
	maps.Copy(all, tryWords)
	return all
}()

var commonWords = map[string]text{
	// Frame of each page.
	"SkipToContent": {"Skip to content", "Saltar al contenido"},
	"Menu":          {"Menu", "Menú"},
	"Installation":  {"Installation", "Instalación"},
	"PauseUpdates":  {"Pause updates", "Pausar actualización"},
	"Reconnecting":  {"This page is not up to date. Reconnecting…", "Esta página no está al día. Reconectando…"},
	"ResumeUpdates": {"Resume updates", "Reanudar actualización"},
	"SignedInAs":    {"Signed in as", "Sesión iniciada como"},
	"SignOut":       {"Sign out", "Cerrar sesión"},
	"DidNotWork":    {"That did not work", "No ha funcionado"},
	"NextPage":      {"Next page", "Página siguiente"},
	"All":           {"All", "Todas"},
	"Show":          {"Show", "Ver"},

	// For which balancers a page speaks.
	"ShowsAll":      {"Balancers %s together. A worker counts at each one that it is connected to.", "Balanceadores %s en conjunto. Un trabajador cuenta en cada uno al que está conectado."},
	"ShowsOne":      {"Balancer %s only.", "Solo el balanceador %s."},
	"ToBalancer":    {"Show one balancer", "Ver un solo balanceador"},
	"ToCluster":     {"Show all balancers", "Ver todos los balanceadores"},
	"LacksSilent":   {"Missing, because no answer came: %s.", "Sin datos, por falta de respuesta: %s."},
	"LacksOutdated": {"Missing, because too old for this page: %s.", "Sin datos, por una versión demasiado antigua para esta página: %s."},
	"LacksLinked":   {"Missing, because no store is shared: %s.", "Sin datos, por no compartir almacén: %s."},
	"ChartsLack":    {"Charts and the total of slots lack %s.", "Los gráficos y el total de plazas no incluyen %s."},
	"LinkFails":     {"No tasks are exchanged with other balancers: %s", "No se intercambian tareas con otros balanceadores: %s"},
	"StoreFails":    {"The store fails, so no tasks can be enqueued: %s", "El almacén falla y no se pueden encolar tareas: %s"},
	"IsCutOff":      {"%s has lost the store: others may have continued the tasks that it still counts.", "%s ha perdido el almacén: otros pueden haber continuado las tareas que aún cuenta."},
	"AtBalancer":    {"at %s", "en %s"},

	// Limits of a function.
	"LimitsAndKeys": {"Limits and keys", "Límites y claves"},
	"LimitsHow":     {"An empty field sets no limit.", "Un campo vacío no fija ningún límite."},
	"LimitsInFile":  {"These limits come from the file of --functions. Change them there.", "Estos límites vienen del archivo de --functions. Cámbialos allí."},
	"MaxRunning":    {"Tasks at a time", "Tareas a la vez"},
	"Rate":          {"Rate, such as 50/s or 100/15m", "Ritmo, como 50/s o 100/15m"},
	"Burst":         {"Burst (empty: the default)", "Ráfaga (vacío: la predeterminada)"},
	"KeyMaxRunning": {"Tasks at a time per key", "Tareas a la vez por clave"},
	"KeyRate":       {"Rate per key", "Ritmo por clave"},
	"KeyBurst":      {"Burst per key (empty: the default)", "Ráfaga por clave (vacío: la predeterminada)"},
	"KeyWeights":    {"Weights of keys, one per line, such as paid-*=5", "Pesos de las claves, uno por línea, como paid-*=5"},
	"OnLimit":       {"New tasks at a limit", "Tareas nuevas al alcanzar un límite"},
	"Admit":         {"Tasks to accept", "Tareas que se aceptan"},
	"SetLimits":     {"Set limits", "Fijar límites"},
	"BusiestKeys":   {"Busiest keys (%d of %s)", "Claves más activas (%d de %s)"},
	"Key":           {"Key", "Clave"},
	"Unique":        {"Unique value", "Valor único"},
	"UniqueToStart": {"Unique value, until the start", "Valor único, hasta el inicio"},
	"Keys":          {"Keys", "Claves"},
	"Weight":        {"Weight", "Peso"},
	"AtLimit":       {"Held by a limit", "Retenidas por un límite"},

	// Limits by pattern, scope and order.
	"KeyMaxRunningFor":  {"Tasks at a time for some keys, one per line, such as paid-*=10", "Tareas a la vez para algunas claves, una por línea, como paid-*=10"},
	"KeyRateFor":        {"Rates for some keys, one per line, such as paid-*=50/s", "Ritmos para algunas claves, uno por línea, como paid-*=50/s"},
	"KeyBurstFor":       {"Bursts of those rates, one per line, such as paid-*=20", "Ráfagas de esos ritmos, una por línea, como paid-*=20"},
	"LimitsScope":       {"Scope (an order or a debounce implies cluster)", "Ámbito (un orden o una espera implican cluster)"},
	"KeyOrder":          {"Order of the tasks of a key", "Orden de las tareas de una clave"},
	"KeyDebounceMax":    {"Longest wait of the debounce (default: ten periods)", "Espera máxima (por defecto: diez periodos)"},
	"KeyDebounce":       {"Debounce: wait for a newer task of the key, such as 10s", "Espera por una tarea más nueva de la clave, como 10s"},
	"Behind":            {"Behind the first", "Tras la primera"},
	"LeftOutOrdered":    {"Tasks that are left out because their functions have an order, a debounce or keep-first, or because newer tasks have replaced them or may replace their children: %s. Retry them one by one, in the order in which they should run.", "Tareas que se omiten porque sus funciones tienen un orden, una espera o keep-first, o porque tareas más nuevas las han sustituido o pueden sustituir a sus hijas: %s. Reinténtalas una por una, en el orden en que deben ejecutarse."},
	"LimitsPerBalancer": {"Each of the %d balancers applies these limits to its own tasks. With the scope cluster, they hold for all together.", "Cada uno de los %d balanceadores aplica estos límites a sus propias tareas. Con el ámbito cluster, valen para todos juntos."},

	// Balancing.
	"Balance": {"Choice among the free workers", "Elección entre los trabajadores libres"},
	"MaxWait": {"Longest wait of a call for its start, such as 6s", "Espera máxima de una llamada hasta su inicio, como 6s"},

	// Signing in.
	"SignIn":          {"Sign in", "Iniciar sesión"},
	"SignOnRefused":   {"Your sign-in has expired, or gives no rights here.", "Tu sesión ha caducado, o no da permisos aquí."},
	"SignInHow":       {"Paste the token that you use for the balancer.", "Pega el token que usas para el balanceador."},
	"Token":           {"Token", "Token"},
	"WrongToken":      {"The balancer does not accept this token.", "El balanceador no acepta este token."},
	"TooManyAttempts": {"Too many attempts. Try again in a minute.", "Demasiados intentos. Inténtalo de nuevo en un minuto."},
	"TryLater":        {"That is not possible at the moment. Try again later.", "No es posible en este momento. Inténtalo más tarde."},
	"NoCookie":        {"Your browser has refused the cookie. Open the console by https or as localhost.", "Tu navegador ha rechazado la cookie. Abre la consola por https o como localhost."},

	// Titles of pages.
	"Overview":    {"Overview", "Resumen"},
	"Functions":   {"Functions", "Funciones"},
	"Workers":     {"Workers", "Trabajadores"},
	"Tasks":       {"Tasks", "Tareas"},
	"FailedTasks": {"Failed tasks", "Tareas fallidas"},
	"Moving":      {"Text protocol", "Protocolo de texto"},
	"Cluster":     {"Cluster", "Clúster"},
	"Settings":    {"Settings", "Configuración"},
	"TryIt":       {"New task", "Nueva tarea"},
	"ChangeTasks": {"Change tasks", "Cambiar tareas"},

	// Overview and functions.
	"BusiestFunctions": {"Busiest functions", "Funciones más activas"},
	"NoFunctions":      {"No worker is connected, and no task waits.", "No hay trabajadores conectados ni tareas en espera."},
	"Version":          {"Version", "Versión"},
	"Store":            {"store", "almacén"},
	"Up":               {"running for", "en marcha desde hace"},
	"Function":         {"Function", "Función"},
	"Queued":           {"Queued", "En cola"},
	"Running":          {"Running", "En curso"},
	"Scheduled":        {"Scheduled", "Programadas"},
	"Load":             {"Load", "Carga"},
	"InPerSecond":      {"New per second", "Nuevas por segundo"},
	"OutPerSecond":     {"Finished per second", "Terminadas por segundo"},
	"OldestWait":       {"Longest wait", "Mayor espera"},
	"RunTime":          {"Run time", "Duración"},
	"Paused":           {"paused", "en pausa"},
	"PausedMeans":      {"This function is paused: its tasks are accepted, but wait.", "Esta función está en pausa: sus tareas se aceptan, pero esperan."},
	"Pause":            {"Pause", "Pausar"},
	"PauseMeans":       {"New tasks wait. Those that run continue.", "Las tareas nuevas esperan. Las que están en curso continúan."},
	"Resume":           {"Resume", "Reanudar"},
	"FreeSlots":        {"Free slots", "Plazas libres"},
	"Submitted":        {"Submitted", "Recibidas"},
	"Succeeded":        {"Succeeded", "Correctas"},
	"Failed":           {"Failed", "Fallidas"},
	"Cancelled":        {"Cancelled", "Canceladas"},
	"Expired":          {"Expired", "Caducadas"},
	"Retried":          {"Retried", "Reintentos"},
	"LostAttempts":     {"Lost attempts", "Intentos perdidos"},
	"WaitP50":          {"Median wait", "Espera mediana"},
	"RunP50":           {"Median run time", "Duración mediana"},
	"RunP99":           {"Run time p99", "Duración p99"},

	// Charts.
	"TasksPerSecond": {"Tasks per second", "Tareas por segundo"},
	"In":             {"New", "Nuevas"},
	"Out":            {"Finished", "Terminadas"},
	"Wait":           {"Time in queue", "Tiempo en cola"},
	"TimesP99":       {"Times (99th percentile)", "Tiempos (percentil 99)"},
	"ChartRange":     {"Time of the charts", "Periodo de los gráficos"},
	"SlowestP99":     {"Slowest function (99th percentile)", "Función más lenta (percentil 99)"},
	"Now":            {"now", "ahora"},

	// Workers.
	"Progress":         {"Progress", "Progreso"},
	"RunsNothing":      {"It runs no task.", "No ejecuta ninguna tarea."},
	"Worker":           {"Worker", "Trabajador"},
	"NoWorkers":        {"No worker is connected.", "No hay trabajadores conectados."},
	"WorkerFailing":    {"failing", "fallando"},
	"Draining":         {"draining", "retirándose"},
	"CancelledButRuns": {"ended, but its handler still runs", "terminada, pero sigue ejecutándose"},
	"BusySlots":        {"Busy slots", "Plazas ocupadas"},
	"StuckColumn":      {"Stuck slots", "Plazas atascadas"},
	"StuckSlots":       {"Slots held by stuck handlers", "Plazas con tareas atascadas"},
	"Done":             {"Tasks finished", "Tareas terminadas"},
	"LastHeard":        {"Last heard", "Última señal"},
	"Connected":        {"Connected", "Conectado"},
	"Drain":            {"Drain", "Retirar"},
	"DrainMeans":       {"It gets no new tasks, finishes those that it runs, and leaves.", "No recibe tareas nuevas, termina las que tiene y se va."},
	"WorkerAddress":    {"from %s", "desde %s"},

	// Tasks.
	"Task":             {"Task", "Tarea"},
	"State":            {"State", "Estado"},
	"SCHEDULED":        {"scheduled", "programada"},
	"QUEUED":           {"queued", "en cola"},
	"RUNNING":          {"running", "en curso"},
	"SUCCEEDED":        {"succeeded", "correcta"},
	"FAILED":           {"failed", "fallida"},
	"CANCELLED":        {"cancelled", "cancelada"},
	"EXPIRED":          {"expired", "caducada"},
	"IDBegins":         {"Id begins with", "El id empieza por"},
	"ErrorType":        {"Type of error", "Tipo de error"},
	"Reason":           {"Reason", "Motivo"},
	"ShowChildren":     {"Show child tasks", "Ver tareas hijas"},
	"LeftOut":          {"left out", "omitidas"},
	"MoreFilters":      {"More filters", "Más filtros"},
	"Owner":            {"Owner", "Propietario"},
	"EnqueuedFrom":     {"Enqueued from (UTC)", "Encolada desde (UTC)"},
	"EnqueuedBefore":   {"Enqueued before (UTC)", "Encolada antes de (UTC)"},
	"Metadata":         {"Metadata", "Metadatos"},
	"Search":           {"Search", "Buscar"},
	"ShowAll":          {"Show all tasks", "Ver todas las tareas"},
	"Select":           {"Select", "Elegir"},
	"Enqueued":         {"Enqueued", "Encolada"},
	"Attempts":         {"Attempts", "Intentos"},
	"PayloadOrFailure": {"Payload or failure", "Datos o fallo"},
	"RetrySelected":    {"Retry selected, with dependents", "Reintentar las elegidas, con dependientes"},
	"CancelSelected":   {"Cancel selected", "Cancelar las elegidas"},
	"RetryAll":         {"Retry all that match …", "Reintentar todas las que coinciden …"},
	"CancelAll":        {"Cancel all that match …", "Cancelar todas las que coinciden …"},
	"NoTasks":          {"No enqueued task matches.", "No hay tareas encoladas que coincidan."},
	"NoneYet":          {"The search ran out of time before it found a task. The next page continues it.", "La búsqueda agotó su tiempo antes de encontrar una tarea. La página siguiente la continúa."},
	"SearchStopped":    {"The search ran out of time before the page was full. The next page continues it.", "La búsqueda agotó su tiempo antes de llenar la página. La página siguiente la continúa."},
	"NoFurther":        {"The search has ended without further tasks.", "La búsqueda ha terminado sin más tareas."},
	"NotIndexed":       {"The tasks are in the order of their IDs: the store has no index by time yet.", "Las tareas están ordenadas por ID: el almacén aún no tiene un índice por fecha."},
	"ListOrder":        {"Order", "Orden"},
	"NewestFirst":      {"Newest first", "Más recientes primero"},
	"ByEnqueued":       {"Last enqueued", "Últimas encoladas"},
	"ByFinished":       {"Last finished", "Últimas terminadas"},
	"ByID":             {"Highest ID", "ID más alto"},
	"DeleteAll":        {"Delete all that match …", "Eliminar todas las que coinciden …"},
	"WouldRetry":       {"Tasks that would be queued again: %s.", "Tareas que volverían a la cola: %s."},
	"WouldCancel":      {"Tasks that would be cancelled: %s.", "Tareas que se cancelarían: %s."},
	"WouldDelete":      {"Tasks that would be deleted: %s. This can't be undone.", "Tareas que se eliminarían: %s. No se puede deshacer."},
	"DeleteThem":       {"Delete these tasks", "Eliminar estas tareas"},
	"HasDeleted":       {"Tasks deleted: %s.", "Tareas eliminadas: %s."},
	"AtLeast":          {"at least %s", "al menos %s"},
	"RetryThem":        {"Retry these tasks", "Reintentar estas tareas"},
	"CancelThem":       {"Cancel these tasks", "Cancelar estas tareas"},
	"GoBack":           {"Go back", "Volver"},
	"NothingToChange":  {"No task that matches can be changed this way.", "Ninguna tarea que coincide se puede cambiar así."},
	"HasRetried":       {"Tasks queued again: %s.", "Tareas de nuevo en cola: %s."},
	"HasCancelled":     {"Tasks cancelled: %s.", "Tareas canceladas: %s."},
	"MoreRemain":       {"Time ran out before all tasks were changed. This page continues with the rest.", "El tiempo se agotó antes de cambiar todas las tareas. Esta página continúa con el resto."},

	// One task.
	"Cancel":        {"Cancel", "Cancelar"},
	"Retry":         {"Retry", "Reintentar"},
	"SubmitAgain":   {"Edit as a new task", "Editar como tarea nueva"},
	"Trace":         {"Trace", "Traza"},
	"Priority":      {"Priority", "Prioridad"},
	"MayRun":        {"Earliest start", "Puede empezar"},
	"Expires":       {"Expires", "Caduca"},
	"Finished":      {"Finished", "Terminada"},
	"KeptUntil":     {"Kept until", "Se guarda hasta"},
	"Attempt":       {"Attempt", "Intento"},
	"Started":       {"Started", "Comienzo"},
	"Duration":      {"Duration", "Duración"},
	"Timeline":      {"Timeline", "Cronología"},
	"Result":        {"Result", "Resultado"},
	"Payload":       {"Payload", "Datos de entrada"},
	"OneByte":       {"1 byte", "1 byte"},
	"Bytes":         {"%s bytes", "%s bytes"},
	"OnlyBeginning": {"This is only the beginning.", "Esto es solo el principio."},
	"Download":      {"Download", "Descargar"},
	"InBlobStore":   {"This is in the blob store.", "Está en el almacén de objetos."},
	"OnCommandLine": {"On the command line", "En la línea de órdenes"},

	// Failed tasks.
	"Last":              {"Last failure", "Último fallo"},
	"LastMessage":       {"Latest example", "Último ejemplo"},
	"Action":            {"Action", "Acción"},
	"Delete":            {"Delete", "Eliminar"},
	"NoFailures":        {"No task has failed.", "No ha fallado ninguna tarea."},
	"ChildrenUnchecked": {"Not all child tasks could be checked. Their runs are listed if they have failed.", "No se han podido comprobar todas las tareas hijas. Sus ejecuciones aparecen si han fallado."},
	"OtherTasks":        {"Tasks that failed for rarer reasons: %s.", "Tareas que fallaron por motivos menos frecuentes: %s."},
	"OnlyNewest":        {"These are not all failed tasks: a page counts up to 10,000, for a few seconds. The next page continues.", "No son todas las tareas fallidas: una página cuenta hasta 10.000, durante unos segundos. La página siguiente continúa."},

	// Schedules.
	"Schedules":        {"Schedules", "Programaciones"},
	"Schedule":         {"Schedule", "Programación"},
	"NoSchedules":      {"There are no schedules. This command creates one:", "No hay programaciones. Este comando crea una:"},
	"When":             {"When", "Cuándo"},
	"Every":            {"every %s", "cada %s"},
	"Active":           {"active", "activa"},
	"Blocked":          {"blocked", "bloqueada"},
	"HasEnded":         {"ended", "terminada"},
	"PausedByFailures": {"paused by failures", "en pausa por fallos"},
	"NextRun":          {"Next run", "Próxima ejecución"},
	"NextRuns":         {"Next runs", "Próximas ejecuciones"},
	"LastRun":          {"Last run", "Última ejecución"},
	"LastRuns":         {"Last runs", "Últimas ejecuciones"},
	"NoRuns":           {"None.", "Ninguna."},
	"WaitingRuns":      {"Runs that wait", "Ejecuciones en espera"},
	"RunsLeft":         {"Runs left", "Ejecuciones restantes"},
	"OverlapSkip":      {"A run is skipped while the one before has not ended.", "Una ejecución se omite si la anterior no ha terminado."},
	"OverlapQueue":     {"One run may wait for the one before.", "Una ejecución puede esperar a la anterior."},
	"OverlapCancel":    {"A run cancels the one before.", "Una ejecución cancela la anterior."},
	"OverlapAllow":     {"Runs may overlap.", "Las ejecuciones pueden solaparse."},
	"CatchUpLast":      {"After an outage, the last missed run is caught up.", "Tras una interrupción se recupera la última ejecución perdida."},
	"CatchUpNone":      {"Missed runs are not caught up.", "Las ejecuciones perdidas no se recuperan."},
	"CatchUpAll":       {"After an outage, up to 100 missed runs are caught up.", "Tras una interrupción se recuperan hasta 100 ejecuciones perdidas."},
	"FromFile":         {"To change or pause this schedule, edit the balancer's file.", "Para cambiar o pausar esta programación, edita el archivo del balanceador."},
	"Cause":            {"Cause", "Causa"},
	"ByTick":           {"scheduled", "programada"},
	"ByBackfill":       {"backfill", "recuperación"},
	"ByHand":           {"manual", "manual"},
	"Skipped":          {"skipped (%s): %s", "omitidas (%s): %s"},
	"SkippedOverlap":   {"an earlier run had not ended", "una ejecución anterior no había terminado"},
	"SkippedLate":      {"the time was missed", "se pasó la hora"},
	"SkippedExists":    {"the task existed already", "la tarea ya existía"},
	"SkippedRefused":   {"the task was refused", "la tarea fue rechazada"},
	"SkippedStopped":   {"the schedule was paused, changed or ended", "la programación se pausó, cambió o terminó"},
	"RunNow":           {"Run now", "Ejecutar ahora"},
	"Backfill":         {"Backfill", "Recuperar"},
	"BackfillMeans":    {"Adds the runs of a past period, at most 1,000. Tasks that still exist do not run again.", "Añade las ejecuciones de un periodo pasado, 1.000 como máximo. Las tareas que aún existen no se repiten."},
	"FromUTC":          {"From (UTC)", "Desde (UTC)"},
	"ToUTC":            {"To (UTC)", "Hasta (UTC)"},

	// Try it.
	"TryMeans":  {"The balancer keeps the task until a worker has run it. You can watch it.", "El balanceador guarda la tarea hasta que un trabajador la ejecute. Puedes observarla."},
	"TimeLimit": {"Time limit, in seconds or as 5m", "Límite de tiempo, en segundos o como 5m"},
	"Submit":    {"Submit", "Enviar"},

	// Text protocol.
	"MovingMeans": {"These programs still speak the text protocol.", "Estos programas todavía usan el protocolo de texto."},
	"NoTextPeers": {"No program has spoken the text protocol lately.", "Ningún programa ha usado el protocolo de texto últimamente."},
	"Address":     {"Address", "Dirección"},
	"Role":        {"Role", "Papel"},
	"Client":      {"client", "cliente"},
	"Port":        {"Port", "Puerto"},
	"Connections": {"Connections", "Conexiones"},
	"FirstSeen":   {"First seen", "Primera vez"},
	"LastSeen":    {"Last seen", "Última vez"},
	"Ago":         {"%s ago", "hace %s"},

	// Cluster.
	"Alone":          {"This balancer works alone.", "Este balanceador trabaja solo."},
	"Balancer":       {"Balancer", "Balanceador"},
	"ThisOne":        {"%s (this one)", "%s (este)"},
	"HandedOver":     {"Handed over to it", "Entregadas a él"},
	"Taken":          {"Taken from it", "Recibidas de él"},
	"ReturnedByIt":   {"Returned by it", "Devueltas por él"},
	"ReturnedToIt":   {"Returned to it", "Devueltas a él"},
	"StoreIs":        {"The store is %s.", "El almacén es %s."},
	"SharedStore":    {"Balancers that share the store", "Balanceadores que comparten el almacén"},
	"Database":       {"Database", "Base de datos"},
	"LeaseRenewed":   {"Lease renewed", "Concesión renovada"},
	"Journals":       {"Journals", "Diarios"},
	"JournalEpoch":   {"%d (epoch %d)", "%d (época %d)"},
	"AwaitsAdoption": {"None: awaiting adoption", "Ninguno: pendiente de adopción"},
	"NotConnected":   {"Not connected", "Sin conexión"},
	"Stopping":       {"Stopping", "Deteniéndose"},
	"Exchange":       {"Exchange of tasks", "Intercambio de tareas"},
	"NoPeers":        {"No other balancer exchanges tasks with this one.", "Ningún otro balanceador intercambia tareas con este."},
	"RoundTrip":      {"Round trip", "Ida y vuelta"},

	// Settings.
	"Setting":     {"Setting", "Opción"},
	"Value":       {"Value", "Valor"},
	"Source":      {"Source", "Origen"},
	"flag":        {"command line", "línea de órdenes"},
	"environment": {"environment", "entorno"},
	"file":        {"file", "archivo"},
	"default":     {"default", "por defecto"},
	"NoSettings":  {"The balancer was started by another program, which has not reported its settings.", "El balanceador lo inició otro programa, que no comunica su configuración."},
	"Principals":  {"Principals", "Identidades"},
	"Everyone":    {"Callers are not identified: everyone who reaches the balancer may do everything.", "No se identifica a nadie: quien llega al balanceador puede hacerlo todo."},
	"Name":        {"Name", "Nombre"},
	"MaySubmit":   {"May submit", "Puede enviar"},
	"MayWork":     {"May work for", "Puede ejecutar"},
	"OtherRights": {"Other rights", "Otros derechos"},
	"administer":  {"administer", "administrar"},
	"observe":     {"observe", "observar"},
	"payloads":    {"see payloads", "ver datos"},
	"monitor":     {"read metrics", "leer métricas"},
}

// translations are the words of each language, by key. limitedTranslations are those for a caller that does not see all
// tasks.
var translations, limitedTranslations = byLanguage(words), byLanguage(words, hiddenWords)

// byLanguage returns the words of each language. Later tables override earlier ones.
func byLanguage(tables ...map[string]text) map[string]map[string]string {
	en, es := map[string]string{}, map[string]string{}
	for _, table := range tables {
		for key, t := range table {
			en[key], es[key] = t.en, t.es
		}
	}
	return map[string]map[string]string{"en": en, "es": es}
}

const languageCookie = "reparto-language"

// language returns the language that the user has chosen, or else the browser's.
func language(r *http.Request) string {
	if chosen, err := r.Cookie(languageCookie); err == nil && translations[chosen.Value] != nil {
		return chosen.Value
	}
	for wish := range strings.SplitSeq(r.Header.Get("Accept-Language"), ",") { // the preferred one comes first
		wish, _, _ = strings.Cut(strings.TrimSpace(wish), ";")
		if name, _, _ := strings.Cut(wish, "-"); translations[name] != nil {
			return name
		}
	}
	return "en"
}

func (c *Console) setLanguage(w http.ResponseWriter, r *http.Request) {
	if to := r.FormValue("to"); translations[to] != nil {
		http.SetCookie(w, &http.Cookie{Name: languageCookie, Value: to, Path: mountOf(r).at(root), MaxAge: 365 * 24 * 60 * 60, SameSite: http.SameSiteLaxMode, HttpOnly: true})
	}
	redirect(w, r, back(r, "/console/"))
}
