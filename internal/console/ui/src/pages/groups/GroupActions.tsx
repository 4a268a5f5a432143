import { PencilIcon, PlusIcon, Trash2Icon } from 'lucide-react';
import { useState } from 'react';
import { navigate } from 'wouter/use-browser-location';
import { change, type Schemas } from '../../api/client';
import { Action, ActionForm } from '../../components/Action';
import { Checkbox, type Fields, Input } from '../../components/Form';
import { Banner } from '../../components/Status';
import { t } from '../../i18n/translate';
import { links, withQuery } from '../../lib/links';

type Settings = Schemas['GroupSettings'];

const DEFAULTS: Settings = { enabled: true, orderly: false, broadcast: true, retryMax: 16 };

const settingsOf = (field: Fields): Settings => ({
  enabled: !!field('enabled'),
  orderly: !!field('orderly'),
  broadcast: !!field('broadcast'),
  retryMax: Number(field('retryMax')),
});

function SettingsFields({ settings }: { settings: Settings }) {
  return (
    <>
      <Input
        label="Retries before the dead-letter queue"
        name="retryMax"
        type="number"
        min={0}
        defaultValue={settings.retryMax}
        required
      />
      <Checkbox name="orderly" defaultChecked={settings.orderly}>
        {t('Consume in order, as FIFO gRPC consumers require')}
      </Checkbox>
      <Checkbox name="enabled" defaultChecked={settings.enabled}>
        {t('Allow consumption')}
      </Checkbox>
      <Checkbox name="broadcast" defaultChecked={settings.broadcast}>
        {t('Allow broadcasting')}
      </Checkbox>
    </>
  );
}

export function CreateGroup() {
  const create = async (field: Fields) => {
    const name = field('name').trim();
    const { warnings } = await change(
      'post',
      '/groups',
      {},
      { name, liteParent: field('liteParent').trim(), ...settingsOf(field) },
    );
    navigate(links.group(name));
    return [t('Created group {0}.', name), ...warnings].join(' ');
  };
  return (
    <Action label="Create group" needs={['Create', 'Group']} icon={PlusIcon} look="primary">
      <ActionForm confirm="Create" run={create}>
        <Input label="Name" name="name" hint="Letters, digits, hyphens and underscores." maxLength={255} required />
        <Input
          label="Parent topic"
          name="liteParent"
          hint="Only for a group that consumes lite topics."
          maxLength={127}
        />
        <SettingsFields settings={DEFAULTS} />
      </ActionForm>
    </Action>
  );
}

export function EditGroup({ detail: { name, settings, settingsDiffer } }: { detail: Schemas['GroupDetail'] }) {
  const save = (field: Fields) => change('put', '/groups/{group}', { group: name }, field.edited(settingsOf(field)));
  return (
    <Action label="Edit" needs={['Create', `Group:${name}`]} subject={name} icon={PencilIcon} disabled={!settings}>
      <ActionForm confirm="Save" run={save}>
        {settingsDiffer && (
          <Banner tone="warn" title={t('The settings differ between replica groups')}>
            {t('Saving applies the values that you edit to all of them.')}
          </Banner>
        )}
        <SettingsFields settings={settings ?? DEFAULTS} />
      </ActionForm>
    </Action>
  );
}

export function DeleteGroup({ detail }: { detail: Schemas['GroupDetail'] }) {
  return (
    <Action
      label="Delete"
      needs={['Delete', `Group:${detail.name}`]}
      subject={detail.name}
      icon={Trash2Icon}
      look="danger"
    >
      <DeleteForm detail={detail} />
    </Action>
  );
}

function DeleteForm({ detail: { name, lag, clients } }: { detail: Schemas['GroupDetail'] }) {
  const [typed, setTyped] = useState('');
  const remove = async () => {
    await change('delete', '/groups/{group}', { group: name });
    navigate(withQuery('/groups'));
    return t('Deleted group {0}.', name);
  };
  return (
    <ActionForm confirm="Delete" destructive disabled={typed !== name} run={remove}>
      <p>{t('This deletes the group and its offsets on all brokers. Unconsumed messages: {0}.', lag)}</p>
      {clients.length > 0 && (
        <Banner tone="warn" title={t('Stop its consumers first')}>
          {t('A connected consumer may create the group again, without its offsets.')}
        </Banner>
      )}
      <Input label="Type the group’s name to confirm" value={typed} onChange={(e) => setTyped(e.target.value)} />
    </ActionForm>
  );
}
