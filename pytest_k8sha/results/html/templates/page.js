"use strict";
// Search, filters, sorting, links and copy buttons. The page can be read without this script.
// Texts from a cluster reach the document only through textContent.
(() => {
  const $ = (selector, root = document) => root.querySelector(selector);
  const $$ = (selector, root = document) => [...root.querySelectorAll(selector)];
  const element = (tag, properties) => Object.assign(document.createElement(tag), properties);
  const button = (textContent, className) => element("button", { type: "button", textContent, className });
  const number = (n) => n.toLocaleString("en-US");
  const plural = (n, one, many = `${one}s`) => `${number(n)} ${n === 1 ? one : many}`;
  const compare = new Intl.Collator("en", { numeric: true }).compare;
  const SEVERITIES = ["unrated", "low", "medium", "high", "critical"];
  const CHOICES = ["team", "namespace", "cluster", "consequence", "severity"];
  const FILTERS = ["q", ...CHOICES, "patch"];

  // The state is in the fragment, as #ANCHOR?team=a&q=b, because the query may be the signature of a download link.
  let anchor = "";
  let state = new URLSearchParams();
  const saveState = (method = "replaceState") => {
    const query = state.toString();
    try {
      history[method](null, "", `#${encodeURIComponent(anchor || "todo")}${query ? `?${query}` : ""}`);
    } catch { /* a sandboxed frame has no history */ }
  };

  const todo = $("#filters") && todoList(JSON.parse($("#problem-data").textContent));

  function todoList(data) {
    const { texts } = data;
    const checkAnchors = new Map(data.checks);
    const markup = $("#markup").content;
    const severityTag = (rank) => markup.lastElementChild.children[rank].cloneNode(true);
    const entries = $$(".entry").map((node) => (
      { node, problems: [], matches: [], limit: data.rows, title: $(".e-title", node).textContent, noun: node.dataset.noun }));
    const problems = data.problems.map(([position, urgency, rank, patch, names, parts]) => {
      const [id, title, label, team, namespace, cluster, cause] = names.map((index) => texts[index]);
      const problem = {
        id, title, label, team, namespace, cluster, cause, urgency, rank, patch, names, parts,
        entry: entries[position], consequence: data.consequences[urgency][0], severity: SEVERITIES[rank],
      };
      // A problem that combines those of several objects is found by each object, and by its team and namespace.
      const objects = data.objects[id] ?? [];
      problem.names = names.concat(objects.flat());
      problem.owners = [problem, ...objects.map(([team, namespace]) => ({ team: texts[team], namespace: texts[namespace] }))];
      problem.entry.problems.push(problem);
      return problem;
    });
    const kindOf = (entry) => (entry.node.id === "accepted-problems" ? "accepted" : entry.noun);
    const total = (kind, key) => entries.reduce((sum, entry) => sum + (kindOf(entry) === kind ? entry[key].length : 0), 0);
    let lowered;

    const build = (problem) => {
      const node = markup.firstElementChild.cloneNode(true);
      node.id = `problem-${problem.id}`;
      for (const name of ["label", "team", "namespace", "cluster"]) $(`.p-${name}`, node).textContent = problem[name];
      $(".p-severity", node).append(severityTag(problem.rank));
      $(".p-patch", node).textContent = problem.patch ? "patch" : "";
      $(".permalink", node).setAttribute("href", `#${node.id}`);
      $(".permalink code", node).textContent = problem.id;
      const last = $(".part", node);
      for (const indexes of problem.parts) {
        const [kind, label, text, note] = indexes.map((index) => texts[index]);
        const part = $(`.part-${kind}`, markup).cloneNode(true);
        ($("a", part) ?? $("dt", part)).textContent = label;
        $("a", part)?.setAttribute("href", `#${checkAnchors.get(label)}`);
        $(".text-of", part).textContent = text;
        $(".note-of", part).textContent = note;
        last.before(part, "\n");
      }
      addCopyButtons(node);
      return node;
    };
    // The problems that are HTML keep their nodes, also while a filter removes them from the document.
    const nodes = new Map($$(".problem").map((node) => [node.id.replace("problem-", ""), node]));
    const nodeOf = (problem) => nodes.get(problem.id) ?? nodes.set(problem.id, build(problem)).get(problem.id);

    const drawRows = (entry) => {
      if (!entry.node.open || !entry.stale) return;
      entry.stale = false;
      const sort = state.get("sort") ?? "";
      const key = sort.replace("-", "");
      const order = key === "severity" ? (a, b) => b.rank - a.rank
        : key === "patch" ? (a, b) => b.patch - a.patch : (a, b) => compare(a[key], b[key]);
      const rows = sort ? [...entry.matches].sort(sort[0] === "-" ? (a, b) => order(b, a) : order) : entry.matches;
      const shown = rows.slice(0, entry.limit);
      if (rows.includes(entry.linked) && !shown.includes(entry.linked)) shown.push(entry.linked);
      $(".p-rows", entry.node).replaceChildren(...shown.map(nodeOf));
      if (rows.length === 1) nodeOf(rows[0]).open = true;
      const more = $(".e-more", entry.node);
      more.textContent = rows.length > shown.length ? `${number(shown.length)} of ${number(rows.length)} shown ` : "";
      if (more.textContent) more.append(button("Show more", "show-more"));
      for (const header of $$(".p-head button", entry.node)) {
        const active = header.parentElement.dataset.sort === key;
        header.dataset.order = !active ? "" : sort[0] === "-" ? "descending" : "ascending";
        header.setAttribute("aria-label", `Sort by ${header.textContent} ${header.dataset.order}`.trim());
      }
    };

    // Under a filter, the entry describes only the problems that match.
    const drawSummary = ({ node, matches, problems: all, title, noun }) => {
      const [first] = matches;
      const kind = $(".kind", node);
      const rest = matches.length > 1 ? ` (and ${number(matches.length - 1)} more)` : "";
      const isNarrowed = node.id.startsWith("todo-") && matches.length < all.length;
      $(".e-title", node).textContent = isNarrowed ? first.title + rest : title;
      $(".e-affected", node)?.toggleAttribute("hidden", isNarrowed);
      if (kind) {
        // The entry's own label can be more specific than that of its consequence.
        const className = `kind kind-${first.urgency}`;
        if (kind.className !== className) {
          Object.assign(kind, { className, textContent: data.consequences[first.urgency][1] });
        }
        $(".e-severity", node).replaceChildren(severityTag(first.rank));
      }
      $(".e-count", node).textContent = (matches.length < all.length ? `${number(matches.length)} of ` : "") + plural(all.length, noun);
      const teams = [...new Set(matches.map((problem) => problem.team))].filter(Boolean).sort();
      if (teams.length > 3) teams.splice(2, Infinity, `${teams.length - 2} more`);
      $(".e-teams", node).textContent = [teams.slice(0, -1).join(", "), teams.at(-1)].filter(Boolean).join(" and ");
      const patches = matches.filter((problem) => problem.patch).length;
      $(".e-patch", node).textContent = !patches ? "" : patches === matches.length ? "patch" : plural(patches, "patch", "patches");
    };

    const selects = CHOICES.map((name) => {
      const select = $(`select[name=${name}]`);
      const values = name === "severity" ? [...SEVERITIES].reverse()
        : name === "consequence" ? Object.values(data.consequences).map(([value]) => value)
        : [...new Set(problems.flatMap((problem) => problem.owners.map((owner) => owner[name] ?? problem[name])))].sort(compare);
      const labels = new Map(name === "consequence" ? Object.values(data.consequences) : [["", `no ${name}`]]);
      for (const value of values) select.add(new Option(labels.get(value) ?? value, value));
      select.addEventListener("change", () => change({ [name]: select.selectedIndex ? select.value : null }));
      return select;
    });

    // While a filter is set, the folded lists open and move above the heat map, so that all matches are together.
    let wasFiltered = false;
    const drawLists = (isFiltered) => {
      for (const list of $$("ol.todo")) {
        const section = list.closest("#more section");
        (section ?? list).hidden = [...list.children].every((item) => item.hidden);
        if (section && isFiltered !== wasFiltered) $(".fold", section).open = isFiltered;
      }
      const more = $("#more");
      if (more) more.hidden = $$("section", more).every((section) => section.hidden);
      if (more && isFiltered !== wasFiltered) (isFiltered ? $("#todo") : $(".first > #whatif") ?? $("#todo")).after(more);
      wasFiltered = isFiltered;
    };

    const apply = () => {
      const query = state.get("q") ?? "";
      const hits = query.toLowerCase().split(/\s+/).filter(Boolean).map((word) => {
        lowered ??= texts.map((text) => text.toLowerCase());
        return lowered.map((text) => text.includes(word));
      });
      const chosen = CHOICES.filter((name) => state.has(name)).map((name) => [name, state.get(name)]);
      const needsPatch = state.has("patch");
      const matches = (problem) => problem.owners.some((owner) => chosen.every(([name, value]) => (owner[name] ?? problem[name]) === value))
        && (!needsPatch || problem.patch)
        && hits.every((hit) => problem.names.some((index) => hit[index]) || problem.parts.some((part) => hit[part[2]]));
      for (const entry of entries) {
        entry.matches = entry.problems.filter(matches);
        entry.stale = true;
        entry.node.parentElement.hidden = !entry.matches.length;
        if (!entry.matches.length) continue;
        drawSummary(entry);
        drawRows(entry);
      }
      const active = FILTERS.filter((name) => state.has(name));
      const [count, suggestions, accepted] = ["problem", "suggestion", "accepted"].map((kind) => total(kind, "matches"));
      const counts = [`${number(count)} of ${plural(total("problem", "problems"), "problem")}`];
      if (suggestions) counts.push(plural(suggestions, "suggestion"));
      if (accepted) counts.push(`and ${number(accepted)} accepted`);
      $("#shown").textContent = active.length ? counts.join(", ") : "";
      $("#shown").dataset.filters = active.map((name) => `${name}: ${state.get(name) || "none"}`).join(", ");
      $("#reset").hidden = !active.length;
      $("#no-match").hidden = count + suggestions + accepted > 0;
      drawLists(active.length > 0);
      if ($("#q").value !== query) $("#q").value = query;
      $("#patch").checked = needsPatch;
      for (const select of selects) {
        const value = state.get(select.name);
        let index = value === null ? 0 : [...select.options].findIndex((option, n) => n && option.value === value);
        if (index < 0) index = select.options.length, select.add(new Option(value || `no ${select.name}`, value));
        select.selectedIndex = index;
        select.classList.toggle("set", index > 0);
      }
      const inChoices = chosen.length + needsPatch;
      $("#more-filters").textContent = inChoices ? `Filters (${inChoices})` : "Filters";
    };

    const change = (values) => {
      for (const [name, value] of Object.entries(values)) value === null ? state.delete(name) : state.set(name, value);
      anchor = "";
      saveState();
      apply();
    };
    const clear = () => change(Object.fromEntries(FILTERS.map((name) => [name, null])));

    $("#q").addEventListener("input", ({ target }) => change({ q: target.value || null }));
    $("#patch").addEventListener("change", ({ target }) => change({ patch: target.checked ? "yes" : null }));
    $("#reset").addEventListener("click", () => { clear(); $("#q").focus(); });
    $("#more-filters").addEventListener("click", ({ target }) => { target.ariaExpanded = target.ariaExpanded !== "true"; });
    $(".chart")?.addEventListener("click", ({ target, currentTarget }) => {
      const cell = target.closest("[data-value]")?.dataset;
      if (!cell) return;
      clear();
      change({ [currentTarget.dataset.dimension]: cell.value, consequence: cell.consequence });
    });
    document.addEventListener("keydown", (event) => {
      if (event.key !== "/" || event.ctrlKey || event.metaKey || event.target.matches("input, select")) return;
      event.preventDefault();
      $("#q").focus();
    });
    for (const entry of entries) {
      for (const header of $$("[data-sort]", entry.node)) header.replaceChildren(button(header.textContent, "sort"));
      entry.node.addEventListener("toggle", () => drawRows(entry));
      entry.node.addEventListener("click", ({ target }) => {
        const key = target.closest("[data-sort]")?.dataset.sort;
        if (key) change({ sort: state.get("sort") === key ? `-${key}` : key });
        if (!target.matches(".show-more")) return;
        const next = entry.limit;
        Object.assign(entry, { limit: next + 200, stale: true });
        drawRows(entry);
        $$(".problem > summary", entry.node)[next]?.focus();
      });
    }
    addCopyButtons(document);
    $("#filters").hidden = $("#status").hidden = false;

    // Returns the node of a linked problem or entry. Filters that hide it are cleared.
    const locate = (id) => {
      const entry = entries.find(({ node }) => node.id === id);
      const problem = entry ? null : problems.find((p) => id === `problem-${p.id}` || id === `todo-${p.cause}`);
      if (entry ? !entry.matches.length : problem && !problem.entry.matches.includes(problem)) {
        clear();
        anchor = id;
        saveState();
      }
      if (!problem) return entry?.node;
      Object.assign(problem.entry, { linked: problem, stale: true }).node.open = true;
      drawRows(problem.entry);
      return nodeOf(problem);
    };
    return { apply, locate, draw: () => entries.forEach(drawRows) };
  }

  function addCopyButtons(root) {
    for (const part of $$(".part-code", root)) {
      const copy = button("Copy", "copy");
      copy.setAttribute("aria-live", "polite");
      copy.append(element("span", { className: "sr", textContent: ` ${$("dt", part).textContent}` }));
      copy.addEventListener("click", async () => {
        const code = $("pre", part);
        let copied = true;
        try {
          await navigator.clipboard.writeText(code.textContent);
        } catch { // a page that is served without TLS has no clipboard API
          getSelection().selectAllChildren(code);
          copied = document.execCommand("copy");
        }
        copy.firstChild.data = copied ? "Copied" : "Selected: press Ctrl+C";
        setTimeout(() => { copy.firstChild.data = "Copy"; }, 2500);
      });
      $(".code-bar", part).append(copy);
    }
  }

  // Sorting of a table. A row that spans columns belongs to the row above it, or heads its group.
  const UNITS = { ms: 0.001, min: 60, h: 3600 };
  const sortKey = (cell) => {
    const text = cell?.textContent.trim() ?? "";
    if (SEVERITIES.includes(text)) return -SEVERITIES.indexOf(text);
    const match = /^\[?(-?\d[\d,]*(?:\.\d+)?)(?:, [^\]]*\])? ?(ms|min|h|s|%)?(?: (\d+) (min|s))?(?:$| )/.exec(text);
    return match ? Number(match[1].replaceAll(",", "")) * (UNITS[match[2]] ?? 1) + (match[3] ?? 0) * (UNITS[match[4]] ?? 1) : text;
  };
  const sortTable = (table, header) => {
    const sign = header.ariaSort === "ascending" ? -1 : 1;
    for (const cell of header.parentElement.cells) cell.removeAttribute("aria-sort");
    header.ariaSort = sign > 0 ? "ascending" : "descending";
    const reorder = (parent, units) => parent.append(...units
      .map((unit) => ({ unit, key: sortKey((unit[0].rows?.[0] ?? unit[0]).cells[header.cellIndex]) }))
      .sort(({ key: a }, { key: b }) => sign * (typeof a !== typeof b ? compare(typeof a, typeof b) : typeof a === "number" ? a - b : compare(a, b)))
      .flatMap(({ unit }) => unit));
    if (table.matches(".members") && table.tBodies.length > 1) return reorder(table, [...table.tBodies].map((body) => [body]));
    for (const body of table.tBodies) {
      const units = [];
      for (const row of body.rows) row.cells[0].colSpan > 1 ? units.at(-1)?.push(row) : units.push([row]);
      reorder(body, units);
    }
  };
  for (const table of $$("table:not(.wi-map)")) {
    if (table.tHead?.rows.length !== 1 || table.rows.length < 3) continue;
    for (const header of table.tHead.rows[0].cells) {
      if (!header.textContent.trim()) continue;
      const sort = button("", "sort");
      sort.append(...header.childNodes);
      sort.addEventListener("click", () => sortTable(table, header));
      header.append(sort);
    }
  }

  // Links open what they point to, and keep the filters.
  const reveal = () => {
    const target = anchor && (todo?.locate(anchor) ?? document.getElementById(anchor));
    if (!target) return;
    const own = target.matches("details") ? target : $(":scope > .fold", target);
    for (let fold = own ?? target.closest("details"); fold; fold = fold.parentElement.closest("details")) fold.open = true;
    todo?.draw();
    if (!own) target.tabIndex = -1;
    (own?.firstElementChild ?? target).focus({ preventScroll: true });
    target.scrollIntoView();
  };
  const decode = (text) => { try { return decodeURIComponent(text); } catch { return text; } };
  const load = () => {
    const [, id, query] = /^#?([^?]*)\??(.*)/.exec(location.hash);
    anchor = id === "todo" ? "" : decode(id);
    state = new URLSearchParams(query);
    todo?.apply();
    reveal();
  };
  document.addEventListener("click", (event) => {
    const link = event.target.closest("a[href^='#']");
    if (!link || event.ctrlKey || event.metaKey || event.shiftKey) return;
    event.preventDefault();
    anchor = decode(link.getAttribute("href").slice(1));
    saveState("pushState");
    reveal();
  });
  addEventListener("hashchange", load);

  // Not every browser lets a style sheet print closed details.
  let unfolded = [];
  addEventListener("beforeprint", () => {
    const unfold = () => {
      for (const fold of $$(":is(#todo, .printed) details:not([open]), .printed:not([open])")) unfolded.push(fold), fold.open = true;
    };
    unfold();
    todo?.draw();
    unfold();
  });
  addEventListener("afterprint", () => { for (const fold of unfolded.splice(0)) fold.open = false; });
  load();
})();
