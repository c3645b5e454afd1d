/**
 * The order, short names and colours of the nodes. They change only if nodes are added, removed or renamed.
 */
import { atBeginning, compareNatural, nodeColour, shortNames, spokenNames, visible } from "./names.js";

export class NodeLabels {
  #key = "";

  constructor() {
    this.nodes = [];
    this.byId = new Map();
  }

  /** Update the labels if nodes or names have changed. @param {number[]} ids @param {(id: number) => string} nameOf */
  update(ids, nameOf) {
    const named = [...ids].map((id) => ({ id, name: nameOf(id) })).sort((one, other) => one.id - other.id);
    const key = JSON.stringify(named);
    if (key === this.#key) return false;
    this.#key = key;
    named.sort((one, other) => compareNatural(one.name ?? String(one.id), other.name ?? String(other.id)) || one.id - other.id);
    const [names, numbers] = [named.map((each) => each.name), named.map((each) => each.id)];
    const shorts = shortNames(names, numbers);
    const spoken = spokenNames(names, numbers);
    this.nodes = named.map((each, index) => {
      const { index: colour, notch } = nodeColour(index, named.length) ?? {};
      const name = visible(each.name ?? "") || String(each.id);
      return { id: each.id, name, short: shorts[index], spoken: spoken[index], title: atBeginning(spoken[index]), colour, notch };
    });
    this.byId = new Map(this.nodes.map((each) => [each.id, each]));
    return true;
  }

  /** The name of a node in sentences. @param {number} publisher its name is used if the node is not known */
  spoken(id, publisher) {
    return (this.byId.get(id) ?? this.byId.get(publisher))?.spoken ?? `node ${id}`;
  }
}
