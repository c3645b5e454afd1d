/** The order, labels and colours of the nodes. They change only if nodes are added, removed or renamed. */
import { atBeginning, compareNatural, nodeColour, visible } from "../text/names.js";

export class NodeLabels {
  /** The names from which `nodes` was made. */
  #key = "";
  /** In their order on the page. `label` is the short name for sentences, and `title` the same at their beginning. */
  nodes = [];
  byId = new Map();

  /**
   * Update the labels. `nodes` is replaced only if nodes or names have changed.
   * @param {Map} names `{name, label, watched}` by node, from the daemon
   */
  update(names) {
    const named = [...names].map(([id, fields]) => ({ id, ...fields }));
    const key = JSON.stringify(named);
    if (key === this.#key) return;
    this.#key = key;
    // The cut of a long name can take a part of its number.
    const uncut = ({ label, name }) => (name && label.includes("…") ? name : label);
    named.sort((one, other) => compareNatural(uncut(one), uncut(other)) || one.id - other.id);
    this.nodes = named.map(({ id, name, label, watched }, index) => ({
      id,
      name: visible(name ?? "") || label,
      label,
      title: atBeginning(label),
      colour: nodeColour(index, named.length),
      isWatched: watched ?? false,
    }));
    this.byId = new Map(this.nodes.map((node) => [node.id, node]));
  }

  /** The numbers of some nodes in the order of the page. Those that are not known come last. */
  inOrder(ids) {
    const known = this.nodes.map(({ id }) => id).filter((id) => ids.includes(id));
    return [...known, ...ids.filter((id) => !this.byId.has(id))];
  }

  /**
   * The name of a node in sentences.
   * @param {number} publisher its name is used if the node is not known
   */
  nameOf(id, publisher) {
    return (this.byId.get(id) ?? this.byId.get(publisher))?.label ?? `node ${id}`;
  }
}
