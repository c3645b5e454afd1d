/** The order, labels and colours of the nodes. They change only if nodes are added, removed or renamed. */
import { atBeginning, compareNatural, nodeColour, visible } from "../text/names.js";

export class NodeLabels {
  #key = "";
  nodes = [];
  byId = new Map();

  /** Update the labels if nodes or names have changed. @param {Map} names `{name, label}` by node, from the daemon */
  update(names) {
    const named = [...names].map(([id, each]) => ({ id, ...each }));
    const key = JSON.stringify(named);
    if (key === this.#key) return false;
    this.#key = key;
    named.sort((one, other) => compareNatural(one.label, other.label) || one.id - other.id);
    this.nodes = named.map((each, index) => {
      const { index: colour, notch } = nodeColour(index, named.length) ?? {};
      const isWatched = each.watched ?? false;
      const name = visible(each.name ?? "") || each.label;
      return { id: each.id, name, label: each.label, title: atBeginning(each.label), colour, notch, isWatched };
    });
    this.byId = new Map(this.nodes.map((each) => [each.id, each]));
    return true;
  }

  /** The name of a node in sentences. @param {number} publisher its name is used if the node is not known */
  spoken(id, publisher) {
    return (this.byId.get(id) ?? this.byId.get(publisher))?.label ?? `node ${id}`;
  }
}
